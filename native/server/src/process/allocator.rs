//! The allocator: mimalloc 3. A value is usually allocated by one thread and freed by another. This version returns its
//! memory to all threads at once, so the process holds what is in use, and not the sum of each thread's peak.

use std::alloc::{GlobalAlloc, Layout};

use libmimalloc_sys::{
    mi_free, mi_malloc, mi_malloc_aligned, mi_realloc, mi_realloc_aligned, mi_zalloc, mi_zalloc_aligned,
};

/// Returns true if every block of this size has the alignment, as for C's `malloc`. Asking for it explicitly would take a
/// slow path, and a larger block.
#[inline]
const fn is_naturally_aligned(size: usize, alignment: usize) -> bool {
    alignment <= 16 && alignment <= size
}

/// mimalloc, as a global allocator.
#[derive(Debug)]
pub struct Allocator;

// SAFETY: each function returns null or a block with the layout's size and alignment, and `mi_free` takes any of them.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if is_naturally_aligned(layout.size(), layout.align()) {
            unsafe { mi_malloc(layout.size()).cast() }
        } else {
            unsafe { mi_malloc_aligned(layout.size(), layout.align()).cast() }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if is_naturally_aligned(layout.size(), layout.align()) {
            unsafe { mi_zalloc(layout.size()).cast() }
        } else {
            unsafe { mi_zalloc_aligned(layout.size(), layout.align()).cast() }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if is_naturally_aligned(size, layout.align()) {
            unsafe { mi_realloc(block.cast(), size).cast() }
        } else {
            unsafe { mi_realloc_aligned(block.cast(), size, layout.align()).cast() }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
        unsafe { mi_free(block.cast()) }
    }
}

// SAFETY: this is the signature in `mimalloc.h`, and the function has no preconditions.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Returns all free memory to the operating system. An idle process would otherwise keep it.
pub(crate) fn release_free() {
    mi_collect(true);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_keep_their_alignment_and_content_as_they_grow() {
        for alignment in [1, 8, 16, 64, 4_096] {
            for size in (1..300).chain([1_000, 100_000, 1 << 20]) {
                let layout = Layout::from_size_align(size, alignment).expect("a valid layout");
                let grown = Layout::from_size_align(3 * size, alignment).expect("a valid layout");
                // SAFETY: each block is used within its size, and released with its layout.
                unsafe {
                    // Two at once, because one of them may be aligned by chance.
                    let blocks = [Allocator.alloc_zeroed(layout), Allocator.alloc_zeroed(layout)].map(|block| {
                        assert!(block.addr().is_multiple_of(alignment), "{layout:?}");
                        assert_eq!(block.add(size - 1).replace(7), 0);
                        Allocator.realloc(block, layout, grown.size())
                    });
                    for block in blocks {
                        assert!(block.addr().is_multiple_of(alignment), "{grown:?}");
                        assert_eq!(block.add(size - 1).read(), 7);
                        Allocator.dealloc(block, grown);
                    }
                }
            }
        }
    }
}
