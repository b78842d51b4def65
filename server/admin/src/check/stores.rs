//! Checks that the data directory and the upload store belong to the database, and that the store has the database's files.

use eider_config::Config;
use eider_maintenance::ownership;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::operations::stores::{StoreSurvey, UploadSurvey};

/// The time for comparing the upload store with the database. `eider storage verify` compares all of it.
const SURVEY_SECONDS: u32 = 5;

const NO_DATABASE: Kind = Kind {
    id: "database-lost",
    severity: Severity::Error,
    symptom: Symptom::Start,
    what: "{directory} has been used with a database, but the configured one is missing or empty",
    effect: "the server does not start",
    remedy: "correct the `[storage]` options, or restore a backup; to start again with an empty database, run `eider storage \
             adopt --new`",
};

const NOT_ADOPTED: Kind = Kind {
    id: "uploads-not-adopted",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "this server deletes no uploaded files: {reason}",
    effect: "expired and deleted files stay in the store, including those of erased accounts",
    remedy: "if this database replaces the other one, run `eider storage adopt`; give a test server its own copy of the files",
};

const SHARED: Kind = Kind {
    id: "upload-store-shared",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "another installation has marked {place} too, and files there are unknown to this database: {files}",
    effect: "if that installation runs version 0.5 or older, it deletes this one's files",
    remedy: "give each installation its own directory, bucket or prefix; if the other one is gone, run `eider storage adopt \
             --new`",
};

const UNKNOWN: Kind = Kind {
    id: "files-unknown",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "{place} has files that the database does not know: {files}",
    effect: "they take up space, and are neither served nor erased with their account",
    remedy: "if you will not go back to a newer backup, delete them with `eider upload prune --unknown`",
};

const MISSING: Kind = Kind {
    id: "files-missing",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "{place} lacks files that the database lists: {files}",
    effect: "their links do not work",
    remedy: "copy them back from a backup; if they are lost, run `eider upload prune --missing`",
};

pub const KINDS: &[&Kind] = &[&NO_DATABASE, &NOT_ADOPTED, &SHARED, &UNKNOWN, &MISSING];

pub(super) async fn check(server: &dyn Server, config: &Config, is_running: bool) -> Vec<Finding> {
    if !is_running && ownership::require_database(config).await.is_err() {
        let directory = config.data_directory.display();
        return vec![NO_DATABASE.finding(&[("directory", &directory)])];
    }

    // Other checks report a store or a database that cannot be used.
    let seconds = Some(SURVEY_SECONDS);
    match server.call(UploadSurvey { seconds }).await {
        Ok(survey) => findings(&survey),
        Err(_) => Vec::new(),
    }
}

fn findings(survey: &StoreSurvey) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(reason) = &survey.not_held {
        findings.push(NOT_ADOPTED.finding(&[("reason", reason)]));
    }

    let unknown = if survey.is_shared { &SHARED } else { &UNKNOWN };
    let bound = if survey.is_incomplete {
        "at least "
    } else {
        ""
    };
    for (kind, count) in [(unknown, survey.unknown), (&MISSING, survey.missing)] {
        if count > 0 {
            let files = format!("{bound}{count}");
            findings.push(kind.finding(&[("place", &survey.place), ("files", &files)]));
        }
    }
    findings
}
