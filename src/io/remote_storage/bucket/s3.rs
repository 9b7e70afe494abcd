//! What `object_store` lacks for S3: keys from a file that changes, and the list of unfinished uploads.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyper::{Method, Request};
use object_store::aws::{AmazonS3, AwsAuthorizer, AwsCredential};
use object_store::client::{HttpRequestBody, HttpService as _};
use object_store::multipart::MultipartStore as _;
use object_store::path::Path;
use object_store::signer::Signer as _;
use object_store::{CredentialProvider, Error};

use super::transport::{Transport, elements};
use crate::SettingsError;

fn generic(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Generic { store: "S3", source: source.into() }
}

/// The `aws.credentials.file` of Aiven's plug-in. The file is read for each request, so new keys take effect at once.
#[derive(Clone, Debug)]
pub(super) struct CredentialsFile(String);

impl CredentialsFile {
    pub(super) fn open(path: &str) -> Result<Self, SettingsError> {
        let file = Self(path.to_owned());
        file.read().map(|_| file).map_err(SettingsError)
    }

    fn read(&self) -> Result<AwsCredential, String> {
        let text = host::fs::read_config_to_string(&self.0).map_err(|error| error.to_string())?;
        let pairs = config::parse_properties(text.trim_start_matches('\u{feff}'))
            .map_err(|error| format!("{}: {error}", self.0))?;
        let value = |key: &str| {
            let named = |name: &str| pairs.iter().rfind(|pair| pair.0 == name).map(|pair| pair.1.trim().to_owned());
            named(&format!("rsm.config.storage.{key}")).or_else(|| named(key))
        };
        let required = |key: &str| value(key).ok_or_else(|| format!("{} has no {key}", self.0));
        // These two values are sent in HTTP headers, so they must be plain ASCII.
        let is_plain = |text: String| text.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"'".contains(&byte));
        if let Some(key) =
            ["aws.access.key.id", "aws.session.token"].iter().find(|key| !value(key).is_none_or(is_plain))
        {
            return Err(format!("{}: {key} must be ASCII, without spaces or quotes", self.0));
        }
        Ok(AwsCredential {
            key_id: required("aws.access.key.id")?,
            secret_key: required("aws.secret.access.key")?,
            token: value("aws.session.token"),
        })
    }
}

#[async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> Result<Arc<AwsCredential>, Error> {
        let file = self.clone();
        host::task::blocking(move || file.read()).await.map_err(generic)?.map(Arc::new).map_err(generic)
    }
}

/// Finds the multipart uploads that a killed broker could not abort. Their parts do not appear as objects, but are
/// still billed.
pub(super) struct UnfinishedUploads {
    pub(super) store: AmazonS3,
    pub(super) region: String,
    pub(super) transport: Transport,
}

impl UnfinishedUploads {
    /// Aborts the unfinished uploads of an object. Does nothing if the store refuses to list them: Aiven's plug-in does
    /// not need that permission, so the credentials may lack it.
    pub(super) async fn abort(&self, path: &Path) -> Result<(), Error> {
        // A signed URL is the only way to learn the bucket's address from the crate.
        let object = self.store.signed_url(Method::GET, &Path::from("x"), Duration::from_secs(1)).await?;
        let mut url = object.join("./").map_err(generic)?;
        url.query_pairs_mut().append_pair("uploads", "").append_pair("prefix", path.as_ref());
        let url = url.as_str().replace('+', "%20");
        let mut request = Request::get(url).body(HttpRequestBody::empty()).map_err(generic)?;
        let credential = self.store.credentials().get_credential().await?;
        AwsAuthorizer::new(&credential, "s3", &self.region).try_authorize(&mut request, None)?;
        let response = self.transport.call(request).await.map_err(generic)?;
        let status = response.status();
        if matches!(status.as_u16(), 429 | 500 | 502..) {
            return Err(generic(format!("listing the unfinished uploads of {path}: {status}")));
        }
        let body = response.into_body().bytes().await.map_err(generic)?;
        let list = String::from_utf8_lossy(&body);
        let name = path.filename().unwrap_or_default();
        // The name holds the segment's id, so no other upload is aborted even if a store ignores the prefix.
        let own = elements(&list, "Upload").filter(|upload| elements(upload, "Key").any(|key| key.ends_with(name)));
        let ids: Vec<String> = own.flat_map(|upload| elements(upload, "UploadId")).map(str::to_owned).collect();
        for id in ids {
            match self.store.abort_multipart(path, &id).await {
                Ok(()) | Err(Error::NotFound { .. } | Error::PermissionDenied { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_credentials_file_may_have_a_mark_but_no_stray_characters() {
        let dir = tempfile::tempdir().unwrap();
        let file = CredentialsFile(dir.path().join("keys").display().to_string());
        let token = |text: &str| {
            let lines = format!("\u{feff}aws.session.token={text}\r\naws.access.key.id=a\r\naws.secret.access.key=b");
            host::fs::replace(&file.0, lines.as_bytes()).unwrap();
            file.read().map(|credential| credential.token)
        };
        assert_eq!(token("t"), Ok(Some("t".to_owned())));
        for text in ["\"t\"", "\u{ff54}"] {
            assert!(token(text).unwrap_err().contains("aws.session.token must be ASCII"));
        }
    }
}
