//! Generates the gRPC code of `etcd-client` without the program `protoc`.
//!
//! The workspace uses this crate in place of `tonic-prost-build`, through `[patch]`. It has only the
//! functions that the build script of `etcd-client` calls.

use std::io;

use tonic_build::{CodeGenBuilder, manual};

/// Returns the default settings, which generate clients and servers.
pub fn configure() -> Builder {
    Builder { build_server: true }
}

/// Settings of the code generator.
pub struct Builder {
    build_server: bool,
}

impl Builder {
    /// Sets whether servers are generated in addition to clients.
    pub fn build_server(self, build_server: bool) -> Self {
        Self { build_server }
    }

    /// Compiles `files`, and writes one Rust file for each protobuf package to `OUT_DIR`.
    pub fn compile_protos(self, files: &[&str], includes: &[&str]) -> io::Result<()> {
        let descriptors = protox::compile(files, includes).map_err(io::Error::other)?;
        prost_build::Config::new().service_generator(Box::new(self)).compile_fds(descriptors)
    }
}

impl prost_build::ServiceGenerator for Builder {
    fn generate(&mut self, service: prost_build::Service, code: &mut String) {
        let empty = manual::Service::builder().name(&service.proto_name).package(&service.package);
        let described =
            service.methods.iter().map(method).fold(empty, manual::ServiceBuilder::method);
        let described = Service { rust_name: service.name, inner: described.build() };
        let generator = CodeGenBuilder::new();
        code.push_str(&generator.generate_client(&described, "").to_string());
        if self.build_server {
            code.push_str(&generator.generate_server(&described, "").to_string());
        }
    }
}

/// Converts prost's description of a method to tonic's.
fn method(method: &prost_build::Method) -> manual::Method {
    let mut builder = manual::Method::builder()
        .name(&method.name)
        .route_name(&method.proto_name)
        .input_type(format!("super::{}", method.input_type))
        .output_type(format!("super::{}", method.output_type))
        .codec_path("tonic_prost::ProstCodec");
    if method.client_streaming {
        builder = builder.client_streaming();
    }
    if method.server_streaming {
        builder = builder.server_streaming();
    }
    builder.build()
}

/// A service whose name in Rust, such as `Kv`, can differ from its name in routes, such as `KV`.
struct Service {
    rust_name: String,
    inner: manual::Service,
}

impl tonic_build::Service for Service {
    type Comment = String;
    type Method = manual::Method;

    fn name(&self) -> &str {
        &self.rust_name
    }

    fn package(&self) -> &str {
        self.inner.package()
    }

    fn identifier(&self) -> &str {
        self.inner.identifier()
    }

    fn methods(&self) -> &[Self::Method] {
        self.inner.methods()
    }

    fn comment(&self) -> &[String] {
        &[]
    }
}
