//! The node's script cache, and the commands on it. `EVALSHA` becomes `EVAL` here, so the leader needs no cache.

use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use quorate_redis::{Error, Reply, Spec, script};
use tokio::sync::Semaphore;

/// Most bytes of the scripts from `SCRIPT LOAD`, and again of those from `EVAL`.
const CACHE_BYTES_MAX: u64 = 8 * 1_024 * 1_024;
/// The size of a cache entry without its source.
const ENTRY_BYTES: u64 = 128;
/// The expected number of scripts. It is small, so that the cache has few shards and each fits many large scripts.
const EXPECTED_SCRIPTS: usize = 256;

/// A SHA-1 digest in lower-case hexadecimal.
type Digest = [u8; 40];

#[derive(Clone)]
struct BySize;

impl Weighter<Digest, Bytes> for BySize {
    fn weight(&self, _: &Digest, source: &Bytes) -> u64 {
        ENTRY_BYTES + source.len() as u64
    }
}

pub(crate) struct ScriptCache {
    /// The scripts from `SCRIPT LOAD`, which are known to compile.
    loaded: Cache<Digest, Bytes, BySize>,
    /// The scripts from `EVAL`. They are apart, so that a client that generates scripts cannot evict the loaded ones.
    evaluated: Cache<Digest, Bytes, BySize>,
    /// Lets one script compile at a time.
    compiler: Semaphore,
}

impl Default for ScriptCache {
    fn default() -> Self {
        let cache = || Cache::with_weighter(EXPECTED_SCRIPTS, CACHE_BYTES_MAX, BySize);
        Self { loaded: cache(), evaluated: cache(), compiler: Semaphore::new(1) }
    }
}

impl ScriptCache {
    /// Turns an `EVALSHA` into an `EVAL`, and caches the script of an `EVAL`. Other commands are unchanged. The arguments
    /// must match the command's arity.
    pub(crate) fn resolve(&self, spec: &Spec, args: &mut [Bytes]) -> Result<(), Error> {
        let name = match spec.name {
            "evalsha" => "eval",
            "evalsha_ro" => "eval_ro",
            "eval" | "eval_ro" => {
                remember(&self.evaluated, &args[1]);
                return Ok(());
            }
            _ => return Ok(()),
        };
        // Redis rejects a digest of the wrong length first, and an unknown one last.
        if Digest::try_from(&args[1][..]).is_ok() {
            script::split_keys(args)?;
        }
        (args[1], args[0]) = (self.get(&args[1]).ok_or(script::NO_SCRIPT)?, Bytes::from_static(name.as_bytes()));
        Ok(())
    }

    pub(crate) fn get(&self, digest: &[u8]) -> Option<Bytes> {
        let mut digest = Digest::try_from(digest).ok()?;
        digest.make_ascii_lowercase();
        self.loaded.get(&digest).or_else(|| self.evaluated.get(&digest))
    }

    /// Compiles and caches a script, and returns its digest.
    pub(crate) async fn load(&self, source: &Bytes) -> Result<Reply, Error> {
        let digest = script::digest(source);
        if Digest::try_from(digest.as_bytes()).is_ok_and(|digest| !self.loaded.contains_key(&digest)) {
            let (_permit, owned) = (self.compiler.acquire().await, source.clone());
            tokio::task::spawn_blocking(move || script::check(&owned)).await.map_err(Error::new)??;
            remember(&self.loaded, source);
        }
        Ok(Reply::text(digest))
    }

    pub(crate) fn clear(&self) {
        self.loaded.clear();
        self.evaluated.clear();
    }
}

fn remember(cache: &Cache<Digest, Bytes, BySize>, source: &[u8]) {
    if script::check_size(source).is_ok()
        && let Ok(digest) = Digest::try_from(script::digest(source).as_bytes())
        && cache.get(&digest).is_none()
    {
        // A copy, because the argument shares the connection's buffer.
        cache.insert(digest, Bytes::copy_from_slice(source));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(cache: &ScriptCache, name: &str, script: &str) -> Result<Vec<Bytes>, Error> {
        let mut args = [name, script, "0"].map(|arg| Bytes::from(arg.to_owned()));
        cache.resolve(quorate_redis::table::find(name.as_bytes()).expect("a command"), &mut args)?;
        Ok(args.into())
    }

    #[tokio::test]
    async fn a_digest_names_a_loaded_or_evaluated_script_until_a_flush() {
        let (cache, digest) = (ScriptCache::default(), |source: &str| script::digest(source.as_bytes()));
        assert_eq!(cache.load(&"return 1".into()).await, Ok(Reply::text(digest("return 1"))));
        assert!(cache.load(&"return (".into()).await.is_err());
        resolve(&cache, "EVAL", "return 2").unwrap();
        assert_eq!(resolve(&cache, "EVALSHA", &digest("return 1").to_uppercase()).unwrap(), ["eval", "return 1", "0"]);
        assert_eq!(resolve(&cache, "evalsha_ro", &digest("return 2")).unwrap(), ["eval_ro", "return 2", "0"]);
        assert_eq!(resolve(&cache, "EVALSHA", &digest("return (")), Err(script::NO_SCRIPT));
        cache.clear();
        for name in [digest("return 1"), digest("return 2"), "short".into()] {
            assert_eq!(resolve(&cache, "EVALSHA", &name), Err(script::NO_SCRIPT));
        }
    }

    #[tokio::test]
    async fn generated_scripts_neither_exceed_the_limit_nor_evict_loaded_ones() {
        let cache = ScriptCache::default();
        cache.load(&"return 1".into()).await.unwrap();
        for number in 0..CACHE_BYTES_MAX / 60_000 + 10 {
            resolve(&cache, "EVAL", &format!("return {number:60000}")).unwrap();
        }
        assert!((1..=CACHE_BYTES_MAX).contains(&cache.evaluated.weight()));
        assert!(cache.get(script::digest(b"return 1").as_bytes()).is_some());
    }
}
