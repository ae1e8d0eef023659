//! The global allocator of the package. The simulator makes many small allocations, which talc serves faster than the
//! default allocator. The web UI keeps that one, because its snapshots would fragment talc's heap.

#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();
