//! The `[logging]` section: log levels and format.

use std::collections::BTreeMap;

use crate::schema::{choice, section};

section! {
    /// The log goes to standard error. It never holds message bodies or secrets.
    pub struct Logging {
        /// The default log level. Each level includes those before it.
        pub level: Level = Level::Info,
        /// Log levels for individual modules, for example `"eider::stream" = "debug"`.
        pub modules: BTreeMap<String, Level> = BTreeMap::new(),
        /// The log format.
        #[option(restart)]
        pub format: LogFormat = LogFormat::Human,
    }
}

choice! {
    /// A level of the log; each includes those before it.
    pub enum Level {
        /// Nothing.
        Off = "off",
        /// Problems that need action.
        Error = "error",
        /// Problems that an operator should know about.
        Warn = "warn",
        /// Startup, shutdown and sessions.
        Info = "info",
        /// Details for troubleshooting.
        Debug = "debug",
        /// Everything.
        Trace = "trace",
    }
}

choice! {
    /// The form of the log.
    pub enum LogFormat {
        /// Plain text.
        Human = "human",
        /// One JSON object per line.
        Json = "json",
    }
}
