//! XEP-0158: the CAPTCHAs that have been answered, so that each gets one attempt in the whole cluster.

use async_trait::async_trait;

use crate::{Error, Timestamp};

#[async_trait]
pub trait Captchas {
    /// Records an attempt, and deletes those that expired before `before`. Returns false if `id` has had an attempt already.
    async fn captcha_attempt(
        &self,
        id: &str,
        expires_at: Timestamp,
        before: Timestamp,
    ) -> Result<bool, Error>;
}
