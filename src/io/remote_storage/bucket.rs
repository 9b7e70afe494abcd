//! Objects in S3, Azure Blob Storage or Google Cloud Storage, through the `object_store` crate.

mod builder;
mod connector;
mod progress;
mod s3;
mod transport;

use std::error::Error as _;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::try_join;
use object_store::client::{HttpError, HttpErrorKind};
use object_store::path::Path;
use object_store::{Attributes, Error, GetOptions, MultipartUpload, ObjectStore, PutMultipartOptions, PutOptions};

use crate::backend::{Backend, Parts};
use crate::{ErrorKind, StoreError};

pub(crate) struct BucketStore {
    store: Arc<dyn ObjectStore>,
    /// The attributes of new objects.
    attributes: Attributes,
    /// Cleans up unfinished multipart uploads. It is set only for S3, because no other store both keeps their parts
    /// forever and can list them.
    unfinished: Option<s3::UnfinishedUploads>,
    /// The secrets that must be removed from error messages.
    secrets: Vec<String>,
}

/// An upload in parts, which is aborted if it is dropped before it is complete.
struct Multipart(Option<Box<dyn MultipartUpload>>);

impl Drop for Multipart {
    fn drop(&mut self) {
        if let Some(mut upload) = self.0.take() {
            host::task::spawn(async move { upload.abort().await });
        }
    }
}

fn without_secrets(text: String, secrets: &[String]) -> String {
    secrets.iter().fold(text, |text, secret| text.replace(secret, "[hidden]"))
}

fn path(key: &str) -> Result<Path, StoreError> {
    Path::parse(key).map_err(|error| StoreError::corrupt(key, error))
}

impl BucketStore {
    fn error(&self, error: Error) -> StoreError {
        let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
        let is_late =
            causes.any(|it| it.downcast_ref().is_some_and(|it: &HttpError| it.kind() == HttpErrorKind::Timeout));
        // Errors of bulk deletions, and the status 416, have no variant in `Error`, so they are recognized by their
        // text.
        let text = error.source().map_or_else(|| error.to_string(), ToString::to_string);
        // The text also contains the object's key. Each phrase contains a space, so a topic's name cannot match it.
        let says = |phrase: &str| text.contains(phrase);
        let has_code = |code: &str| says(&format!("404 Not Found: {code}")) || says(&format!("(code: {code})"));
        let kind = match error {
            _ if is_late => ErrorKind::Timeout,
            _ if ["NoSuchBucket", "ContainerNotFound", "NoSuchUpload"].into_iter().any(has_code) => {
                ErrorKind::Unavailable
            }
            Error::NotFound { .. } => ErrorKind::Missing,
            Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => ErrorKind::Denied,
            _ if says("403 Forbidden") || has_code("AccessDenied") => ErrorKind::Denied,
            _ if says("416 Range Not Satisfiable") => ErrorKind::Corrupt,
            _ => ErrorKind::Unavailable,
        };
        StoreError::new(kind, without_secrets(text, &self.secrets))
    }

    async fn put_in_parts(&self, path: &Path, mut part: Bytes, parts: &mut dyn Parts) -> Result<(), StoreError> {
        let options = PutMultipartOptions { attributes: self.attributes.clone(), ..Default::default() };
        let mut guard = Multipart(None);
        let upload = guard.0.insert(self.store.put_multipart_opts(path, options).await.map_err(|it| self.error(it))?);
        let mut is_last = false;
        while !is_last {
            let sending = upload.put_part(part.into());
            let sent = async { sending.await.map_err(|error| self.error(error)) };
            ((), (part, is_last)) = try_join(sent, parts.next()).await?;
        }
        upload.put_part(part.into()).await.map_err(|error| self.error(error))?;
        upload.complete().await.map_err(|error| self.error(error))?;
        guard.0 = None;
        Ok(())
    }
}

#[async_trait]
impl Backend for BucketStore {
    async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError> {
        let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
        let found = self.store.get_opts(&path(key)?, options).await.map_err(|error| self.error(error))?;
        found.bytes().await.map_err(|error| self.error(error))
    }

    async fn put(&self, key: &str, parts: &mut dyn Parts) -> Result<(), StoreError> {
        let (path, (first, is_last)) = (path(key)?, parts.next().await?);
        if !is_last {
            return self.put_in_parts(&path, first, parts).await;
        }
        let options = PutOptions { attributes: self.attributes.clone(), ..PutOptions::default() };
        self.store.put_opts(&path, first.into(), options).await.map(drop).map_err(|error| self.error(error))
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), StoreError> {
        let paths = keys.iter().map(|key| path(key)).collect::<Result<Vec<_>, _>>()?;
        // Only the first object, the log, is uploaded in parts.
        if let (Some(unfinished), Some(log)) = (&self.unfinished, paths.first()) {
            unfinished.abort(log).await.map_err(|error| self.error(error))?;
        }
        let count = paths.len();
        let paths = futures_util::stream::iter(paths.into_iter().map(Ok)).boxed();
        let results: Vec<_> = self.store.delete_stream(paths).collect().await;
        // If each object has its own result, "not found" means that the object is already gone, which is fine. But a
        // bulk request that fails as a whole has only one result, and "not found" is then a real error.
        let is_of_each = results.len() == count;
        let mut errors = results.into_iter().filter_map(Result::err).map(|error| self.error(error));
        errors.find(|error| !(is_of_each && error.kind == ErrorKind::Missing)).map_or(Ok(()), Err)
    }
}
