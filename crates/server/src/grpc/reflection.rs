//! Server reflection, versions v1 and v1alpha: tools such as grpcurl need no proto files.
//!
//! The simulation does not include this service.

use seedlog_runtime::rpc::Services;
use tonic_reflection::server::Builder;

pub fn add_reflection(services: Services) -> Services {
    let builder = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(seedlog_api::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let why_valid = "the descriptors were compiled with us";
    services.add(builder().build_v1().expect(why_valid)).add(builder().build_v1alpha().expect(why_valid))
}
