//! Operations on uploaded files.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Operation};
use crate::admin::protocol::Failure;
use crate::admin::uploads::{self, Slot};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<UploadSlot>()];

inputs! {
    /// Issues an upload slot for the test file of `eider check`.
    pub struct UploadSlot {
        /// The host to test.
        pub host: String,
    }
}

#[async_trait]
impl Operation for UploadSlot {
    type Output = Slot;
    const DECLARATION: Declaration =
        Declaration::changes("uploads", "upload-slot").control_socket_only();

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let files = context.live()?.files.as_ref();
        uploads::slot(context.storage(), files, &context.config, &self.host).await
    }
}
