//! The SDK for S3, and the few other AWS API calls, which Eider signs itself with this machine's credentials.
//!
//! No request is sent unless an option enables it. The usual environment variables override the endpoints of the services and
//! of instance metadata (`AWS_ENDPOINT_URL`, `AWS_EC2_METADATA_SERVICE_ENDPOINT`).

pub mod cloudwatch;
pub mod group;
pub mod route53;
pub mod secrets;

// Depending on the S3 SDK here makes cargo compile it before `eider-core`. Compiling both at once needs 3 GiB of memory.
pub use aws_sdk_s3 as s3;

use std::time::Duration;

use aws_config::default_provider::credentials::DefaultCredentialsChain;
use aws_config::provider_config::ProviderConfig;
use aws_credential_types::Credentials;
use aws_credential_types::provider::{ProvideCredentials, future};
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4;
use axum::http::{HeaderValue, Request, header};
use bytes::Bytes;
use eider_base::errors::causes;
use eider_base::https::Https;
use eider_base::{clock, https};
use futures_util::future::BoxFuture;
use http_body_util::Full;

/// The timeout for loading credentials, and for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How much of an error response is included in the message.
const ERROR_BODY_CHARACTERS: usize = 400;

/// A service's name in URLs and signatures, and its suffix for `AWS_ENDPOINT_URL_`.
#[derive(Debug, Clone, Copy)]
struct Service {
    name: &'static str,
    variable: &'static str,
}

impl Service {
    /// The service's base URL for a region.
    fn endpoint(self, region: &str) -> String {
        let set = |variable: &str| std::env::var(variable).ok().filter(|url| !url.is_empty());
        let service_variable = format!("AWS_ENDPOINT_URL_{}", self.variable);
        if let Some(url) = set(&service_variable).or_else(|| set("AWS_ENDPOINT_URL")) {
            return url.trim_end_matches('/').to_owned();
        }
        let domain = if region.starts_with("cn-") {
            "amazonaws.com.cn"
        } else {
            "amazonaws.com"
        };
        // Route 53 is a global service.
        if self.name == route53::SERVICE.name {
            format!("https://{}.{domain}", self.name)
        } else {
            format!("https://{}.{region}.{domain}", self.name)
        }
    }

    /// Signs and sends a request whose URI is only a path, and returns the response body.
    fn call(self, region: &str, request: Request<String>) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(async move {
            let base_url = self.endpoint(region);
            let signing =
                tokio::time::timeout(REQUEST_TIMEOUT, self.signed(&base_url, region, request));
            let timed_out = |_| Err("timeout while loading AWS credentials".to_owned());
            let signed = signing.await.unwrap_or_else(timed_out);
            let signed = signed.map_err(|reason| format!("{base_url}: {reason}"))?;
            // `true` allows plain HTTP, which an endpoint from the environment may use.
            let https = Https::new(https::public_authorities(), REQUEST_TIMEOUT, true);
            let https = https.map_err(|error| error.to_string())?;
            let answer = https.ask(signed.map(Full::new)).await?;
            if answer.status().is_success() {
                return Ok(answer.into_body());
            }
            let error_body = String::from_utf8_lossy(answer.body());
            let error_body: String = error_body
                .trim()
                .chars()
                .take(ERROR_BODY_CHARACTERS)
                .collect();
            Err(format!(
                "{base_url} responded with {}: {error_body}",
                answer.status()
            ))
        })
    }

    async fn signed(
        self,
        base_url: &str,
        region: &str,
        request: Request<String>,
    ) -> Result<Request<Bytes>, String> {
        let identity = credentials().await?.into();
        let settings = v4::SigningParams::builder()
            .identity(&identity)
            .region(region)
            .name(self.name)
            .time(clock::now())
            .settings(SigningSettings::default());
        let settings = settings.build().map_err(|error| error.to_string())?.into();
        let (mut head, body) = request.into_parts();
        let address = format!("{base_url}{}", head.uri);
        head.uri = address
            .parse()
            .map_err(|_| "invalid endpoint URL".to_owned())?;
        if let Some(host) = head.uri.authority() {
            let host = HeaderValue::from_str(host.as_str());
            head.headers
                .insert(header::HOST, host.map_err(|error| error.to_string())?);
        }
        let headers: Vec<_> = head
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.to_str().unwrap_or_default()))
            .collect();
        let body_signed = SignableBody::Bytes(body.as_bytes());
        let signable = SignableRequest::new(
            head.method.as_str(),
            &address,
            headers.into_iter(),
            body_signed,
        );
        let signed = signable.and_then(|signable| sign(signable, &settings));
        let (instructions, _) = signed.map_err(|error| error.to_string())?.into_parts();
        let mut request = Request::from_parts(head, Bytes::from(body));
        instructions.apply_to_request_http1x(&mut request);
        Ok(request)
    }
}

/// This machine's AWS credentials, from the environment or else from the instance's or pod's role.
#[derive(Debug)]
pub struct MachineCredentials;

impl ProvideCredentials for MachineCredentials {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async {
            let chain = DefaultCredentialsChain::builder().configure(ProviderConfig::default());
            chain.build().await.provide_credentials().await
        })
    }
}

async fn credentials() -> Result<Credentials, String> {
    let credentials = MachineCredentials.provide_credentials().await;
    credentials.map_err(|error| format!("no AWS credentials found: {}", causes(&error)))
}
