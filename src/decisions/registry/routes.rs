//! The routes of the REST API.

use serde_json::{Value, json};

use crate::reads::Wanted;
use crate::request::Turn;
use crate::{Code, Error, Result, Subject};

/// The parts of Confluent's API that we do not support. They return 404, which is how clients detect that a feature is
/// missing.
pub(crate) const LEFT_OUT: [&str; 5] = ["associations", "catalog", "dek-registry", "exporters", "tags"];

impl Turn<'_> {
    pub(crate) fn route(&mut self) -> Result<String> {
        let path = Vec::from_iter(self.request.path.iter().map(String::as_str));
        match self.request.method.as_str() {
            "GET" | "HEAD" => self.read(&path),
            method @ ("POST" | "PUT" | "DELETE") => Ok(self.change(method, &path)?.to_string()),
            method => Err(Code::WrongMethod.with(format!("the method {method} is not supported"))),
        }
    }

    fn read(&self, path: &[&str]) -> Result<String> {
        let id = |text: &str| text.parse().map_err(|_| self.no_route(path));
        let version = |subject, number| self.shown_version(self.target(subject), Wanted::parse(number)?);
        let answer = match *path {
            [] => json!({}),
            ["v1", "metadata", "id"] => {
                let clusters =
                    json!({"kafka-cluster": self.caller.cluster_id(), "schema-registry-cluster": "schema-registry"});
                json!({"id": "", "scope": {"path": [], "clusters": clusters}})
            }
            ["v1", "metadata", "version"] => json!({"version": env!("CARGO_PKG_VERSION"), "commitId": "unknown"}),
            ["contexts"] => return self.list_contexts(),
            ["subjects"] => return self.list_subjects(),
            ["subjects", subject, "versions"] => return self.list_versions(&self.target(subject)),
            ["subjects", subject, "versions", number] => self.show(version(subject, number)?, &[])?,
            ["subjects", subject, "versions", number, "schema"] => return self.text(version(subject, number)?),
            ["subjects", subject, "versions", number, "referencedby"] => {
                return self.list_referrers(&self.target(subject), Wanted::parse(number)?);
            }
            ["subjects", subject, "metadata"] => self.latest_with_metadata(&self.target(subject))?,
            ["schemas"] => return self.list_schemas(),
            ["schemas", "types"] => json!(["JSON", "PROTOBUF", "AVRO"]),
            ["schemas", "ids", number] => self.show_by_id(id(number)?)?,
            ["schemas", "ids", number, "schema"] => return self.text(self.by_id(id(number)?)?),
            ["schemas", "ids", number, "subjects"] => return self.list_subjects_of(id(number)?),
            ["schemas", "ids", number, "versions"] => return self.list_versions_of(id(number)?),
            ["schemas", "guids", guid] => self.show(self.by_guid(guid)?, &["id"])?,
            ["schemas", "guids", guid, "ids"] => return self.list_ids_of(guid),
            ["config"] | ["config", _] => self.get_config(&self.scope(path))?,
            ["mode"] | ["mode", _] => self.get_mode(&self.scope(path))?,
            _ => return Err(self.no_route(path)),
        };
        Ok(answer.to_string())
    }

    fn change(&mut self, method: &str, path: &[&str]) -> Result<Value> {
        match (method, path) {
            ("POST", []) => Ok(json!({})),
            ("POST", ["subjects", subject]) => self.look_up(&self.target(subject)),
            ("POST", ["subjects", subject, "versions"]) => self.register(&self.target(subject)),
            ("POST", ["compatibility", "subjects", subject, "versions"]) => self.check(&self.target(subject), None),
            ("POST", ["compatibility", "subjects", subject, "versions", number]) => {
                self.check(&self.target(subject), Some(Wanted::parse(number)?))
            }
            ("DELETE", ["subjects", subject]) => self.delete_subject(&self.target(subject)),
            ("DELETE", ["subjects", subject, "versions", number]) => {
                self.delete_version(&self.target(subject), Wanted::parse(number)?)
            }
            ("DELETE", ["contexts", name]) => self.delete_context(&Subject::of_context(name)),
            ("PUT", ["config"] | ["config", _]) => self.put_config(self.scope(path)),
            ("DELETE", ["config"] | ["config", _]) => self.delete_config(self.scope(path)),
            ("PUT", ["mode"] | ["mode", _]) => self.put_mode(self.scope(path)),
            ("DELETE", ["mode"] | ["mode", _]) => self.delete_mode(self.scope(path)),
            _ => Err(self.no_route(path)),
        }
    }

    pub(crate) fn target(&self, subject: &str) -> Subject {
        self.state.unaliased(self.request.subject(subject))
    }

    fn scope(&self, path: &[&str]) -> Subject {
        self.request.subject(path.get(1).unwrap_or(&""))
    }

    fn no_route(&self, path: &[&str]) -> Error {
        match LEFT_OUT.into_iter().find(|name| path.iter().any(|segment| segment.starts_with(name))) {
            Some(name) => Error { code: Code::NoRoute, ..Error::unsupported(name) },
            None => Code::NoRoute.with(format!("there is no route {} /{}", self.request.method, path.join("/"))),
        }
    }
}
