//! Writes an image archive: the OCI layout, plus the manifest that `docker load` reads.

use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tar::{Builder, Header};

use super::root::Layer;
use crate::support::directory;

/// The image's creation time, fixed for reproducibility.
pub(super) const CREATED: &str = "1970-01-01T00:00:00Z";

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// A content-addressed part of the image.
struct Blob {
    digest: String,
    content: Vec<u8>,
}

impl Blob {
    fn new(content: Vec<u8>) -> Self {
        Self { digest: digest(&content), content }
    }

    fn path(&self) -> String {
        format!("blobs/sha256/{}", self.digest)
    }

    /// Returns the OCI descriptor that refers to this blob.
    fn descriptor(&self, kind: &str) -> Value {
        json!({ "mediaType": kind, "digest": format!("sha256:{}", self.digest), "size": self.content.len() })
    }
}

/// Writes a single-layer image tagged `name` (NAME:TAG). `config` builds its configuration from the list of layers.
pub(super) fn write(file: &Path, name: &str, layer: &Layer, config: impl Fn(&Value) -> Value) -> Result<()> {
    let layers = json!([format!("sha256:{}", digest(&layer.plain))]);
    let config = Blob::new(config(&layers).to_string().into_bytes());
    let layer = Blob::new(layer.packed.clone());
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": config.descriptor(CONFIG),
        "layers": [layer.descriptor(LAYER)],
    });
    let manifest = Blob::new(manifest.to_string().into_bytes());
    let mut described = manifest.descriptor(MANIFEST);
    let tag = name.rsplit_once(':').map_or(name, |(_, tag)| tag);
    described["annotations"] = json!({ "io.containerd.image.name": format!("docker.io/library/{name}"), "org.opencontainers.image.ref.name": tag });
    let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [described] });
    let for_docker = json!([{ "Config": config.path(), "RepoTags": [name], "Layers": [layer.path()] }]);

    let directory = file.parent().context("the archive's path has no parent directory")?;
    directory::create(directory)?;
    let mut tar = Builder::new(File::create(file).with_context(|| format!("cannot write {}", file.display()))?);
    let layout = json!({ "imageLayoutVersion": "1.0.0" });
    for (path, content) in [
        ("oci-layout".to_owned(), layout.to_string().into_bytes()),
        ("index.json".to_owned(), index.to_string().into_bytes()),
        ("manifest.json".to_owned(), for_docker.to_string().into_bytes()),
    ]
    .into_iter()
    .chain([config, manifest, layer].map(|blob| (blob.path(), blob.content)))
    {
        let mut header = Header::new_ustar();
        header.set_mode(0o644);
        header.set_mtime(0);
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, path, &content[..])?;
    }
    tar.finish()?;
    Ok(())
}

fn digest(content: &[u8]) -> String {
    Sha256::digest(content).iter().map(|byte| format!("{byte:02x}")).collect()
}
