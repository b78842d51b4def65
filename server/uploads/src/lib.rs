//! HTTP File Upload (XEP-0363).
//!
//! `xep/src/upload.rs` answers a client's request for an upload URL. Here, `http` receives and serves the files, and `store`
//! keeps their bytes in a directory or an S3 bucket. Expired files are deleted by `maintenance/src/files.rs`.

pub mod evidence;
pub mod http;
pub mod quota;
pub mod store;
