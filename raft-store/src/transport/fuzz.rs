//! Fuzzes all input read before or during authentication, and the credentials file. Nothing may panic or be misread.
//!
//! To join, both sides send a proof over the connection's TLS exporter value (`EXPORTED`). The joiner then requests a
//! certificate. An answer starts with 0 for success, or 1 and a reason.

use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::runtime::Builder;

use super::authority::{self, Signer};
use super::certificate::{self, Authority, CertificateInfo};
use super::credentials::{Credentials, Granted};
use super::join::tests::Signing;
use super::join::{self, CertificateIssuer};
use super::secret::{JoinSecret, Side};
use crate::fuzz;
use crate::ids::MemberId;
use crate::random::Seeded;

const MEMBER: MemberId = MemberId(7);
const NOW: i64 = 1_000_000;
const EXPORTED: [u8; 32] = [7; 32];

struct World {
    random: Seeded,
    secret: JoinSecret,
    signer: Signer,
    key: rcgen::KeyPair,
    request: Vec<u8>,
    granted: Granted,
}

fn world() -> World {
    let random = Seeded::new(1, "fuzz");
    let secret = JoinSecret::mint(&random);
    let signer = Signer::new(NOW, &random).expect("made");
    let key = certificate::new_key().expect("a key");
    let request = certificate::request(MEMBER, &key).expect("made");
    let requested = certificate::read_request(&request).expect("read");
    let ca = &signer.authority;
    let issued = certificate::issue(ca, &signer.key, &requested, NOW, &random).expect("issued");
    let owner = (MEMBER, certificate::public_key(&key));
    let granted = Granted::new(ca.clone(), &issued, owner).expect("its own");
    World {
        random,
        secret,
        signer,
        key,
        request,
        granted,
    }
}

impl World {
    /// The self-signed certificate that the member presents before it has joined.
    fn own(&self) -> Vec<u8> {
        let own = certificate::self_signed(MEMBER, &self.key, NOW, &self.random);
        own.expect("made").to_vec()
    }

    fn owner(&self) -> (MemberId, [u8; 32]) {
        (MEMBER, self.granted.info.key)
    }

    fn secrets(&self) -> &[JoinSecret] {
        std::slice::from_ref(&self.secret)
    }
}

#[test]
fn fuzz_certificate() {
    let world = world();
    let ca = &world.signer.authority;
    let examples = [
        world.granted.certificate.to_vec(),
        world.own(),
        ca.der.to_vec(),
    ];
    let own = certificate::check_self_signed(&examples[1]).expect("good");
    fuzz::run("certificate", &examples, fuzz::SHORT_RUN, |input| {
        let same = |output: &CertificateInfo, known: &CertificateInfo| assert_eq!(output, known);
        if let Ok(output) = ca.check(input) {
            same(&output, &world.granted.info);
        }
        if let Ok(output) = certificate::check_self_signed(input) {
            same(&output, &own);
        }
        if let Ok(output) = Authority::parse(input) {
            assert_eq!(output.check(&examples[0]), Ok(world.granted.info));
        }
    });
}

#[test]
fn fuzz_certificate_request() {
    let world = world();
    let examples = [world.request.clone()];
    fuzz::run("certificate_request", &examples, fuzz::SHORT_RUN, |input| {
        if let Ok(output) = certificate::read_request(input) {
            assert_eq!((output.member, output.key), world.owner());
        }
    });
}

#[test]
fn fuzz_sealed_authority() {
    let world = world();
    let sealed = world.signer.seal(&world.secret, &world.random);
    let sealed = sealed.expect("sealed").to_vec();
    fuzz::run(
        "sealed_authority",
        std::slice::from_ref(&sealed),
        fuzz::SHORT_RUN,
        |input| {
            assert!(authority::open(input, world.secrets()).is_err() || input == sealed);
        },
    );
}

#[test]
fn fuzz_credentials() {
    let world = world();
    let sealed = world.signer.seal(&world.secret, &world.random);
    let credentials = Credentials {
        member: MEMBER,
        key: certificate::read_key(world.key.serialized_der()).expect("a key"),
        granted: Some(world.granted.clone()),
        sealed: Some(sealed.expect("sealed")),
    };
    let example = credentials.encode().expect("short");
    Credentials::decode(&example, MEMBER).expect("good");
    let examples = [fuzz::without_crc(&example)];
    fuzz::run("credentials", &examples, fuzz::SHORT_RUN, |input| {
        let Ok(read) = Credentials::decode(&fuzz::with_crc(input), MEMBER) else {
            return;
        };
        // A certificate that does not match the stored key must be rejected.
        if let Some(granted) = &read.granted {
            assert_eq!(
                (granted.info.member, granted.info.key),
                (MEMBER, read.public_key())
            );
        }
    });
}

/// `[length 2][body]`, as on the stream.
fn message(body: &[u8]) -> Vec<u8> {
    let length = u16::try_from(body.len()).expect("short").to_be_bytes();
    [&length[..], body].concat()
}

/// A member issues a certificate only after the valid proof, and only for the id and key that the joiner has presented.
/// Otherwise it sends at most its own proof and a refusal.
#[test]
fn fuzz_joining() {
    let world = world();
    let runtime = Builder::new_current_thread().build().expect("a runtime");
    let sealed = world.signer.seal(&world.secret, &world.random);
    let registry = Signing(sealed.expect("sealed"));
    let issuer = CertificateIssuer {
        registry: Some(&registry),
        secrets: world.secrets(),
        now: NOW,
        random: &world.random,
    };

    // Format 1, and one proof.
    let mut proofs = vec![1, 1];
    proofs.extend(world.secret.prove(Side::Joiner, &EXPORTED));
    let proof = &proofs[2..];

    let other_key = certificate::new_key().expect("a key");
    let for_other_key = certificate::request(MEMBER, &other_key).expect("made");
    let for_other_id = certificate::request(MemberId(8), &world.key).expect("made");
    let valid = [message(&proofs), message(&world.request)].concat();
    let examples = [
        valid.clone(),
        [message(&proofs), message(&for_other_key)].concat(),
        [message(&proofs), message(&for_other_id)].concat(),
        message(&proofs),
        message(&world.request),
    ];

    fuzz::run("joining", &examples, fuzz::SHORT_RUN, |input| {
        runtime.block_on(async {
            let (mut one, mut other) = duplex(1 << 17);
            one.write_all(input).await.expect("room");
            one.shutdown().await.expect("open");

            let mut issued = None;
            let checked = join::check_proofs(&mut other, &EXPORTED, world.secrets()).await;
            if checked.is_ok() {
                assert!(input.windows(proof.len()).any(|part| part == proof));
                if let Ok(request) = join::receive(&mut other).await {
                    let granted = issuer.grant(&request, &world.granted.info).await;
                    issued = granted.as_ref().ok().map(|granted| granted.info);
                    let answered = join::answer(&mut other, granted).await;
                    assert_eq!(answered.is_ok(), issued.is_some());
                }
            }
            drop(other);

            let mut output = Vec::new();
            one.read_to_end(&mut output).await.expect("ended");
            if let Some(info) = issued {
                assert_eq!((info.member, info.key), world.owner());
            } else {
                assert!(!input.starts_with(&valid), "a valid request is refused");
                // Two messages, each with a two-byte length: the byte 0 and a proof of 32 bytes, then the byte 1 and a reason.
                assert!(output.len() <= 35 + 4, "a proof and a reason at most");
            }
        });
    });
}

/// A joiner trusts only a member's answer, and accepts only a certificate issued for itself.
#[test]
fn fuzz_join_answers() {
    let world = world();
    let runtime = Builder::new_current_thread().build().expect("a runtime");
    let proof = world.secret.prove(Side::Member, &EXPORTED);
    let mut to = crate::codec::Writer::new(4096);
    to.u8(0);
    to.bytes(&world.granted.authority.der);
    to.bytes(&world.granted.certificate);
    let granted = to.finish("certificate").expect("short");
    let examples = [
        // A certificate; a refusal of the secret (reason 0); a valid proof and then a refusal of the key (reason 3).
        [message(&[&[0], &proof[..]].concat()), message(&granted)].concat(),
        message(&[1, 0]),
        [message(&[&[0], &proof[..]].concat()), message(&[1, 3])].concat(),
    ];
    fuzz::run("join_answers", &examples, fuzz::SHORT_RUN, |input| {
        runtime.block_on(async {
            let (mut one, mut other) = duplex(1 << 17);
            other.write_all(input).await.expect("room");
            other.shutdown().await.expect("open");
            let proven = join::prove(&mut one, &EXPORTED, world.secrets()).await;
            if proven.is_err() {
                return;
            }
            assert!(input.windows(proof.len()).any(|part| part == proof));
            if let Ok(granted) = join::ask(&mut one, &world.request, world.owner()).await {
                // Bytes outside the signed part may differ, so compare the contents instead of the encoding.
                assert_eq!(granted.info, world.granted.info);
                let again = granted.authority.check(&world.granted.certificate);
                assert_eq!(again, Ok(world.granted.info));
            }
        });
    });
}
