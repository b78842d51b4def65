//! The names of removed accounts and destroyed rooms, which nobody else may take on the next server either.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_base::clock;
use eider_core::account::changes::HashedMark;
use eider_xmpp::element::Element;
use eider_xmpp::{datetime, ns};

use super::output::Output;
use super::{Error, Export, PAGE_ROWS};

/// Writes marks, after the salts without which they are useless. It empties `salts`, so that each is written once.
fn write_marks(out: &mut Output, salts: &mut Vec<Vec<u8>>, marks: &[HashedMark]) {
    for salt in std::mem::take(salts) {
        let element = Element::new("name-salt", ns::EIDER_EXPORT)
            .with_attr("value", BASE64_STANDARD.encode(salt));
        out.element(&element, ns::PIE);
    }
    for mark in marks {
        let element = Element::new("name-mark", ns::EIDER_EXPORT)
            .with_attr("kind", mark.kind.as_str())
            .with_attr("hash", mark.hash.as_str())
            .with_attr("stamp", datetime::format(mark.at.0));
        out.element(&element, ns::PIE);
    }
}

impl Export {
    pub(super) async fn name_marks(&self, out: &mut Output, host: &str) -> Result<(), Error> {
        let mut salts = HashedMark::salts(&*self.storage, host).await?;
        for kind in HashedMark::KINDS {
            let mut after = String::new();
            loop {
                let page = HashedMark::page(&*self.storage, host, kind, &after, PAGE_ROWS).await?;
                let Some(last) = page.last() else { break };
                after.clone_from(&last.hash);
                write_marks(out, &mut salts, &page);
                out.drain().await?;
            }
        }

        let lost = HashedMark::of_lost_accounts(&*self.storage, &self.config, host).await?;
        let erased = HashedMark::of_erased_accounts(&*self.storage, host).await?;
        let rows = PAGE_ROWS as usize;
        for page in lost.chunks(rows).chain(erased.chunks(rows)) {
            write_marks(out, &mut salts, page);
            out.drain().await?;
        }
        Ok(())
    }

    pub(super) async fn destroyed_rooms(
        &self,
        out: &mut Output,
        service: &str,
    ) -> Result<(), Error> {
        let (mut after, now) = (String::new(), clock::timestamp());
        loop {
            let page = self
                .storage
                .room_reserved(service, &after, now, PAGE_ROWS)
                .await?;
            let Some((last, _)) = page.last() else {
                return Ok(());
            };
            after.clone_from(last);
            for (name, gone) in page {
                let element = Element::new("destroyed-room", ns::EIDER_EXPORT)
                    .with_attr("jid", format!("{name}@{service}"))
                    .with_attr("until", datetime::format(gone.until.0))
                    .with_attr_opt("successor", gone.address);
                out.element(&element, ns::PIE);
            }
            out.drain().await?;
        }
    }
}
