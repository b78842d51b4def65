//! Log targets: the names by which the log and `logging.modules` know a module.
//!
//! `tracing` uses module paths, which name crates. The manual's targets name topics, such as `eider::account`, and a topic can
//! span several crates.

use std::io::{self, Write};

use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing::{Metadata, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::{Context, Layer};

/// One module per line, sorted: its path and its target. Submodules follow their parent, unless they have their own line.
const TARGETS: &str = "\
eider::member eider::cluster::member
eider_admin eider::admin
eider_admin::cluster_recovery eider::cluster::member::recovery
eider_admin::monitoring eider::admin
eider_admin::operations::components eider::admin::components
eider_admin::operations::hooks::registry eider::admin::hooks
eider_admin::runtime eider::admin
eider_aws eider::aws
eider_base eider
eider_base::slots eider::cluster::slots
eider_c2s eider::c2s
eider_c2s::router eider::router
eider_chat eider::web::chat
eider_cli eider::cli
eider_cluster eider::cluster
eider_config eider::config
eider_console eider::admin::console
eider_console::http eider::admin::http
eider_core eider
eider_core::gateway_permissions eider::gateways::permissions
eider_core::messages eider::account
eider_core::peers eider::cluster::peers
eider_core::presence eider::account::presence
eider_core::push eider::account::push
eider_core::spam eider::account::spam
eider_gateways eider::gateways
eider_log eider::log
eider_maintenance eider::maintenance
eider_muc eider::muc
eider_net eider
eider_pages eider::web::pages
eider_pubsub eider::pubsub
eider_s2s eider::s2s
eider_services eider::services
eider_services::ban_lists eider::ban_lists::subscriber
eider_services::pubsub eider::pubsub::service
eider_sources eider::sources
eider_spreadsheet eider::spreadsheet
eider_tls eider::tls
eider_uploads eider::uploads
eider_xep eider::xep
eider_xep::file_proxy eider::file_proxy
eider_xep::upload eider::uploads::request";

fn target_of(module: &str) -> String {
    // The lines are sorted, so the last match is the longest path.
    let moved = TARGETS.lines().rev().find_map(|line| {
        let (path, target) = line.split_once(' ')?;
        let rest = module.strip_prefix(path)?;
        (rest.is_empty() || rest.starts_with("::")).then(|| format!("{target}{rest}"))
    });
    moved.unwrap_or_else(|| module.to_owned())
}

/// Applies levels by target. `tracing` remembers the answer for each place in the code until the levels change.
pub(super) struct Filter(pub Targets);

impl Filter {
    fn allows(&self, event: &Metadata<'_>) -> bool {
        self.0
            .would_enable(&target_of(event.target()), event.level())
    }
}

impl<S: Subscriber> Layer<S> for Filter {
    fn register_callsite(&self, event: &'static Metadata<'static>) -> Interest {
        if self.allows(event) {
            Interest::always()
        } else {
            Interest::never()
        }
    }

    fn enabled(&self, event: &Metadata<'_>, _: Context<'_, S>) -> bool {
        self.allows(event)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Layer::<S>::max_level_hint(&self.0)
    }
}

/// Writes formatted events to standard error, with the target in place of the module path.
#[derive(Clone)]
pub(super) struct Output {
    /// The text that precedes the module path in the log's format.
    prefix: &'static str,
    module: String,
}

impl Output {
    pub(super) const TEXT: Output = Output {
        prefix: "",
        module: String::new(),
    };
    pub(super) const JSON: Output = Output {
        prefix: "\"target\":\"",
        module: String::new(),
    };

    fn rename(&self, line: &str) -> String {
        let Output { prefix, module } = self;
        let target = target_of(module);
        line.replacen(
            &format!("{prefix}{module}"),
            &format!("{prefix}{target}"),
            1,
        )
    }
}

impl MakeWriter<'_> for Output {
    type Writer = Output;

    fn make_writer(&self) -> Output {
        self.clone()
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Output {
        let module = event.target().to_owned();
        Output { module, ..*self }
    }
}

impl Write for Output {
    /// The formatter passes each event in one call.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let renamed = self.rename(&String::from_utf8_lossy(line));
        io::stderr().write_all(renamed.as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Appends `module`, and the paths of all modules in its directory.
    fn collect(directory: &Path, module: String, found: &mut Vec<String>) {
        for entry in std::fs::read_dir(directory).into_iter().flatten() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().display();
            collect(&path, format!("{module}::{name}"), found);
        }
        found.push(module);
    }

    #[test]
    fn the_table_matches_the_source() {
        let server = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut modules = Vec::new();
        collect(&server.join("src"), "eider".to_owned(), &mut modules);
        for entry in std::fs::read_dir(server).unwrap().map(Result::unwrap) {
            let source = entry.path().join("src");
            if source.is_dir() {
                collect(
                    &source,
                    format!("eider_{}", entry.file_name().display()),
                    &mut modules,
                );
            }
        }
        assert!(TARGETS.lines().is_sorted());
        for line in TARGETS.lines() {
            let (path, _) = line.split_once(' ').unwrap();
            assert!(
                modules.iter().any(|module| module == path),
                "{path} was moved or deleted"
            );
        }
        let targets: Vec<String> = modules.iter().map(|module| target_of(module)).collect();
        let released = [
            "eider",
            "eider_import",
            "eider_storage",
            "eider_turn",
            "eider_xmpp",
        ];
        for target in targets {
            let root = target.split("::").next().unwrap();
            assert!(released.contains(&root), "{root} needs a line in TARGETS");
        }
    }

    #[test]
    fn the_longest_path_decides() {
        assert_eq!(target_of("eider_core::sessions"), "eider::sessions");
        assert_eq!(
            target_of("eider_core::peers::lanes"),
            "eider::cluster::peers::lanes"
        );
        assert_eq!(target_of("eider_client"), "eider_client");
    }

    #[test]
    fn a_module_path_in_a_message_is_left_alone() {
        let module = || "eider_muc".to_owned();
        let text = Output {
            module: module(),
            ..Output::TEXT
        };
        assert_eq!(
            text.rename("INFO eider_muc: eider_muc"),
            "INFO eider::muc: eider_muc"
        );
        let json = Output {
            module: module(),
            ..Output::JSON
        };
        let line = json.rename(r#"{"fields":{"a":"eider_muc"},"target":"eider_muc"}"#);
        assert_eq!(
            line,
            r#"{"fields":{"a":"eider_muc"},"target":"eider::muc"}"#
        );
    }
}
