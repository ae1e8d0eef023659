//! The memory for a store's caches (`--cache-size`), and its division between them.

/// The total size of the row cache and the engine's cache, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CacheSize(usize);

impl CacheSize {
    /// The smallest size. Less would not hold the upper levels of an engine's indexes.
    pub const MIN: Self = Self(16 * 1_024 * 1_024);
    /// The largest default.
    const DEFAULT_MAX: usize = 1_024 * 1_024 * 1_024;
    /// The default is this fraction of the memory, which leaves most of it to clients and to the page cache.
    const DEFAULT_DIVISOR: usize = 16;

    /// Returns `None` below [`Self::MIN`].
    #[must_use]
    pub const fn new(bytes: usize) -> Option<Self> {
        if bytes < Self::MIN.0 { None } else { Some(Self(bytes)) }
    }

    /// Returns the default for a process that may use this much memory.
    #[must_use]
    pub fn for_memory(bytes: usize) -> Self {
        Self((bytes / Self::DEFAULT_DIVISOR).clamp(Self::MIN.0, Self::DEFAULT_MAX))
    }

    /// Returns the size in bytes.
    #[must_use]
    pub const fn bytes(self) -> usize {
        self.0
    }

    /// Returns the share of the row cache. It is the larger one, because a hit there saves the whole lookup, whereas
    /// the operating system caches the engine's files too.
    pub(crate) const fn rows(self) -> usize {
        self.0 - self.engine()
    }

    pub(crate) const fn engine(self) -> usize {
        self.0 / 4
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_a_bounded_share_of_the_memory() {
        for (memory_mib, cache_mib) in [(64, 16), (1_024, 64), (8_192, 512), (1_048_576, 1_024)] {
            assert_eq!(CacheSize::for_memory(memory_mib << 20).bytes(), cache_mib << 20, "{memory_mib} MiB");
        }
    }
}
