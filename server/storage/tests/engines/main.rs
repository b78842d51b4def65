//! Tests of both engines: a conformance suite, copies between them, and PostgreSQL failures, poolers and replicas.

mod archive_databases;
mod backends;
mod bouncer;
mod compaction;
mod conformance;
mod copies;
mod deletion;
mod failover;
mod failures;
mod heads;
mod hook_queue;
mod members;
mod outbox;
mod overload;
mod plans;
mod postgres;
mod pubsub_queue;
mod replica;
mod rights;
#[path = "../../../../tests/src/harness/postgres.rs"]
#[allow(dead_code, reason = "these tests use only a part of the harness")]
mod server;
mod slow;
mod spans;
mod sqlite;
mod tls;
mod waiting;
mod word_index;
