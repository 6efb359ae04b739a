//! Computes the responses to Metacontroller's `sync` and `finalize` hooks, as pure functions of the request.
//!
//! An annotation on the StatefulSet holds a Service template, which `sync` instantiates for each pod. The limits below
//! keep a bad request from exhausting the memory.

use serde_json::{Value, json};

/// The annotation that holds the Service template, as JSON.
const ANNOTATION: &str = "seedlog/service-per-pod";
/// Stands for the name of the pod.
const POD_PLACEHOLDER: &str = "{pod}";
/// The maximum replica count, far above the size of any real cluster.
const PODS_MAX: u64 = 1000;
/// Kubernetes' limit on the length of a name. It also bounds the error messages that quote the name.
const NAME_BYTES_MAX: usize = 253;
/// The maximum total size of the generated Services, as JSON.
const SERVICES_BYTES_MAX: u64 = 1 << 20;
/// The maximum number of JSON values in a request or response. Each takes up to 700 bytes of memory when parsed.
const VALUES_MAX: u64 = 30_000;

#[derive(Debug, thiserror::Error)]
pub enum BadRequest {
    #[error("the request is not JSON: {0}")]
    NoJson(#[from] serde_json::Error),
    #[error("the request has no {0}")]
    Missing(&'static str),
    #[error("the name has {bytes} bytes, the limit is {NAME_BYTES_MAX}")]
    LongName { bytes: usize },
    #[error("the name has the character {0:?}, and Kubernetes allows only letters, digits, '-' and '.'")]
    NameCharacter(char),
    #[error(
        "the annotation {ANNOTATION} of {name} must be a Service as JSON, with {POD_PLACEHOLDER} in its name: {why}"
    )]
    Annotation { name: String, why: String },
    #[error("{name} has {pods} pods, and at most {PODS_MAX} get services")]
    TooManyPods { name: String, pods: u64 },
    #[error("the services would have about {bytes} bytes, the limit is {SERVICES_BYTES_MAX}")]
    TooLarge { bytes: u64 },
    #[error("the JSON has about {values} values, the limit is {VALUES_MAX}")]
    TooManyValues { values: u64 },
}

/// Estimates the number of JSON values in `copies` copies of the text without parsing it, and enforces the limit.
pub fn check_value_count(json: &[u8], copies: u64) -> Result<(), BadRequest> {
    let values = copies * json.iter().filter(|byte| b"{[,".contains(byte)).count() as u64;
    if values > VALUES_MAX { Err(BadRequest::TooManyValues { values }) } else { Ok(()) }
}

/// The services that the pods must have. Metacontroller deletes those that are not listed.
pub fn sync(request: &Value) -> Result<Value, BadRequest> {
    let object = &request["object"];
    let name = object["metadata"]["name"].as_str().ok_or(BadRequest::Missing("object.metadata.name"))?;
    if name.len() > NAME_BYTES_MAX {
        return Err(BadRequest::LongName { bytes: name.len() });
    }

    // The name is inserted into JSON text unescaped, so other characters could inject values and evade the limit.
    if let Some(other) = name.chars().find(|it| !(it.is_ascii_alphanumeric() || "-.".contains(*it))) {
        return Err(BadRequest::NameCharacter(other));
    }

    let template = object["metadata"]["annotations"][ANNOTATION].as_str();
    let template = template.ok_or(BadRequest::Missing("annotation seedlog/service-per-pod"))?;
    let number = |value: &Value, default| value.as_u64().unwrap_or(default);
    let pods = number(&object["spec"]["replicas"], 1);
    if pods > PODS_MAX {
        return Err(BadRequest::TooManyPods { name: name.to_owned(), pods });
    }

    let bytes = pods.max(1) * (template.len() + template.matches(POD_PLACEHOLDER).count() * name.len()) as u64;
    if bytes > SERVICES_BYTES_MAX {
        return Err(BadRequest::TooLarge { bytes });
    }

    check_value_count(template.as_bytes(), pods.max(1))?;
    check_template(template).map_err(|why| BadRequest::Annotation { name: name.to_owned(), why })?;
    // Kubernetes has 32 bits for this number.
    let first = number(&object["spec"]["ordinals"]["start"], 0).min(u32::MAX.into());
    let services = (0..pods)
        .map(|pod| serde_json::from_str(&template.replace(POD_PLACEHOLDER, &format!("{name}-{}", first + pod))));
    Ok(json!({ "attachments": services.collect::<Result<Vec<Value>, _>>()? }))
}

fn check_template(template: &str) -> Result<(), String> {
    let service: Value = serde_json::from_str(template).map_err(|error| error.to_string())?;
    let is_service = service["apiVersion"] == "v1" && service["kind"] == "Service";
    match service["metadata"]["name"].as_str() {
        _ if !is_service => Err("it is another object".to_owned()),
        Some(name) if name.contains(POD_PLACEHOLDER) => Ok(()),
        _ => Err("all pods would get the same service".to_owned()),
    }
}

/// Tells Metacontroller to delete all Services, and reports `finalized` once none is left.
pub fn finalize(request: &Value) -> Result<Value, BadRequest> {
    let left = request["attachments"]["Service.v1"].as_object();
    let left = left.ok_or(BadRequest::Missing("attachments of the kind Service.v1"))?;
    Ok(json!({ "attachments": [], "finalized": left.is_empty() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(replicas: u64) -> Value {
        let service = json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": { "name": "{pod}" },
            "spec": { "selector": { "statefulset.kubernetes.io/pod-name": "{pod}" } },
        });
        let metadata = json!({ "name": "log", "annotations": { ANNOTATION: service.to_string() } });
        json!({ "object": { "metadata": metadata, "spec": { "replicas": replicas } } })
    }

    #[test]
    fn a_refusal_does_not_repeat_a_long_name() {
        let mut request = request(2000);
        request["object"]["metadata"]["name"] = "x".repeat(254).into();
        assert_eq!(sync(&request).unwrap_err().to_string(), "the name has 254 bytes, the limit is 253");
    }

    #[test]
    fn a_name_cannot_add_json_to_a_service() {
        let mut request = request(1);
        request["object"]["metadata"]["name"] = r#"a","more":"b"#.into();
        assert!(matches!(sync(&request), Err(BadRequest::NameCharacter('"'))));
    }

    #[test]
    fn each_pod_gets_a_service_of_its_name() {
        let mut request = request(2);
        let names = |request: &Value| {
            let response = sync(request).unwrap();
            let services = response["attachments"].as_array().unwrap().iter();
            let names = services.map(|service| service["metadata"]["name"].as_str().unwrap().to_owned());
            names.collect::<Vec<_>>()
        };
        assert_eq!(names(&request), ["log-0", "log-1"]);
        request["object"]["spec"] = json!({ "ordinals": { "start": 5 } });
        assert_eq!(names(&request), ["log-5"]);
        let selector = &sync(&request).unwrap()["attachments"][0]["spec"]["selector"];
        assert_eq!(selector, &json!({ "statefulset.kubernetes.io/pod-name": "log-5" }));
    }

    #[test]
    fn the_end_waits_until_the_last_service_is_gone() {
        let finalized = |services: Value| {
            finalize(&json!({ "attachments": { "Service.v1": services } })).unwrap()["finalized"] == true
        };
        assert!(!finalized(json!({ "log-0": {} })));
        assert!(finalized(json!({})));
    }

    #[test]
    fn a_wrong_request_is_refused_with_the_reason() {
        let annotated = |text: &str| {
            let mut request = request(1);
            request["object"]["metadata"]["annotations"][ANNOTATION] = json!(text);
            sync(&request).unwrap_err().to_string()
        };
        assert!(annotated("{").contains("of log must be a Service as JSON"));
        assert!(
            annotated(r#"{"apiVersion":"v1","kind":"Secret","metadata":{"name":"{pod}"}}"#).contains("another object")
        );
        assert!(annotated(r#"{"apiVersion":"v1","kind":"Service","metadata":{"name":"a"}}"#).contains("same service"));
        assert_eq!(sync(&json!({})).unwrap_err().to_string(), "the request has no object.metadata.name");
        assert!(sync(&request(1001)).unwrap_err().to_string().contains("at most 1000"));
        assert!(finalize(&json!({})).is_err());
    }

    #[test]
    fn the_size_of_the_services_is_counted_before_they_are_made() {
        let mut long_name = request(1000);
        let mut long_service = request(1000);
        long_name["object"]["metadata"]["name"] = json!("n".repeat(NAME_BYTES_MAX));
        long_name["object"]["metadata"]["annotations"][ANNOTATION] = json!(POD_PLACEHOLDER.repeat(5));
        long_service["object"]["metadata"]["annotations"][ANNOTATION] = json!(" ".repeat(2000));
        for request in [long_name, long_service] {
            assert!(matches!(sync(&request), Err(BadRequest::TooLarge { .. })));
        }
        assert!(sync(&request(1000)).is_ok());
    }

    #[test]
    fn very_many_small_values_are_refused_before_they_are_parsed() {
        let refused = check_value_count(&b"{},".repeat(20), 1000).unwrap_err();
        assert!(refused.to_string().contains("40000 values, the limit is 30000"));
    }
}
