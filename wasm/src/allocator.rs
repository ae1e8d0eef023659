//! The allocator of the package and of the Worker. The simulated world makes many small allocations, which talc serves
//! faster than the standard library does.

#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();
