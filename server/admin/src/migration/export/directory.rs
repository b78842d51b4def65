//! XEP-0227 §5.1: the files of an export. Only their owner can read them (§6).

use std::io;
use std::path::Path;
use std::sync::Arc;

use eider_base::clock;
use eider_config::Host;
use eider_import::xep0227::INCOMPLETE;
use eider_muc::RoomConfig;
use eider_s2s::rules;
use eider_storage::{
    AccountId, AccountSummary, ContactPolicy, RoomFound, RoomsListed, SharedGroup,
};
use eider_uploads::store::Files;
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use tokio::fs::DirBuilder;

use super::output::{Output, create};
use super::uploads::Copier;
use super::{Error, Export, Exported, PAGE_ROWS, Reader};
use crate::account_status::policy_text;
use crate::groups::directory::has_settings;

const MAIN_FILE: &str = "server-data.xml";
/// The longest file name of common file systems.
pub(super) const NAME_BYTES: usize = 255;

pub enum Selection<'a> {
    /// Hosts with their accounts, rooms, shared groups and pubsub services.
    Hosts(Vec<&'a Host>),
    Account(Box<AccountSummary>),
}

/// Creates a directory and its parents, unless they exist.
pub async fn create_directory(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    builder.recursive(true).mode(0o700);
    builder.create(path).await
}

impl Export {
    /// Fills an empty directory. Until everything is on disk, it contains a marker that makes `eider import` refuse it.
    ///
    /// # Errors
    /// If a query fails, or a file cannot be written.
    pub async fn write(
        mut self,
        root: &Path,
        selection: Selection<'_>,
        files: Option<Arc<Files>>,
    ) -> Result<Exported, Error> {
        let marker = create(&root.join(INCOMPLETE)).await?.into_std().await;
        // The upload store counts as unusable until it has been checked.
        if let Some(files) = &files {
            files.check(&*self.storage).await;
        }
        let copier = Copier {
            files,
            root: root.to_owned(),
        };
        let mut main = Output::file(&root.join(MAIN_FILE)).await?;
        main.open("server-data", &[("xmlns", ns::PIE)]);
        match selection {
            Selection::Account(account) => {
                let mut out = open_host(&mut main, root, &account.host).await?;
                self.user_file(&mut out, &account, &copier).await?;
                out.element(&Element::new("partial", ns::EIDER_EXPORT), ns::PIE);
                out.close("host");
                out.finish().await?;
            }
            Selection::Hosts(hosts) => {
                for host in hosts {
                    let mut out = open_host(&mut main, root, &host.name).await?;
                    self.host(&mut out, host, &copier).await?;
                    out.close("host");
                    out.finish().await?;
                }
            }
        }
        main.close("server-data");
        main.finish().await?;
        // `syncfs` flushes the whole file system that contains the marker, and so all files of the export.
        let synced = tokio::task::spawn_blocking(move || rustix::fs::syncfs(marker)).await;
        synced.map_err(io::Error::other)?.map_err(io::Error::from)?;
        tokio::fs::remove_file(root.join(INCOMPLETE)).await?;
        Ok(self.done)
    }

    async fn host(&mut self, out: &mut Output, host: &Host, copier: &Copier) -> Result<(), Error> {
        let mut after = None::<String>;
        loop {
            let page = self
                .storage
                .account_list(&host.name, after.as_deref(), None, PAGE_ROWS)
                .await?;
            let Some(last) = page.last() else { break };
            after = Some(last.localpart.clone());
            for account in &page {
                self.user_file(out, account, copier).await?;
            }
        }
        self.kept_uploads(out, &host.name, copier).await?;
        let is_open = rules::admits_any_server(&self.config, host);
        // Without a listener, the answer is unknown: another member of the cluster may have one.
        if !is_open || !self.config.listeners.s2s.is_empty() {
            let federation = Element::new("federation", ns::EIDER_EXPORT);
            out.element(&federation.with_attr("open", is_open.to_string()), ns::PIE);
        }
        self.rooms(out, &host.rooms_domain(), &copier.root).await?;
        self.groups(out, &host.name).await?;
        let policy = self.storage.host_policy(&host.name).await?;
        if policy != ContactPolicy::Everyone {
            out.element(&default_policy(&policy), ns::PIE);
        }
        self.name_marks(out, &host.name).await?;
        self.destroyed_rooms(out, &host.rooms_domain()).await?;
        let service = host.pubsub_domain();
        let attributes = [("xmlns", ns::EIDER_EXPORT), ("jid", service.as_str())];
        out.open("pubsub-service", &attributes);
        self.nodes(out, &service).await?;
        out.close("pubsub-service");
        Ok(())
    }

    /// Writes one account to its own file. For Prosody, the file is a complete document, and is named after the account.
    async fn user_file(
        &mut self,
        host: &mut Output,
        account: &AccountSummary,
        copier: &Copier,
    ) -> Result<(), Error> {
        let (name, domain) = (&account.localpart, &account.host);
        if self.reader != Reader::Prosody {
            let mut out = include(host, &copier.root, domain, name, account.id).await?;
            self.user(&mut out, account, Some(copier)).await?;
            return Ok(out.finish().await?);
        }
        let file = format!("{name}@{domain}.xml");
        if file.len() > NAME_BYTES {
            self.skip(format!("{name}@{domain} is too long for a file name"));
            return Ok(());
        }
        self.prosody_stores(&copier.root, account).await?;
        let mut out = Output::file(&copier.root.join(file)).await?;
        self.document(&mut out, account, Some(copier)).await?;
        Ok(out.finish().await?)
    }

    async fn rooms(&mut self, host: &mut Output, service: &str, root: &Path) -> Result<(), Error> {
        let mut after = None::<String>;
        loop {
            let page = self
                .storage
                .room_list(service, RoomsListed::All, after.as_deref(), PAGE_ROWS)
                .await?;
            let Some(last) = page.last() else {
                return Ok(());
            };
            after = Some(last.name.clone());
            for name in page.into_iter().map(|room| room.name) {
                let found = self.storage.room_find(service, &name, clock::timestamp());
                let Some(RoomFound::Room(room, affiliations, _)) = found.await? else {
                    continue;
                };
                let jid = format!("{name}@{service}");
                match serde_json::from_slice::<RoomConfig>(&room.settings.config) {
                    Err(_) => self.skip(format!("{jid} has a damaged configuration")),
                    // Skip a room that is still being created.
                    Ok(config) if !config.is_open => {}
                    Ok(config) => {
                        let mut out = include(host, root, service, &name, room.id).await?;
                        self.room(&mut out, &jid, &room, &config, affiliations)
                            .await?;
                        out.finish().await?;
                    }
                }
            }
        }
    }

    /// Writes the host's shared groups. Those from a directory are written without members, and only if they have settings.
    async fn groups(&mut self, out: &mut Output, host: &str) -> Result<(), Error> {
        // The groups so far, without their members.
        let mut all = Vec::<SharedGroup>::new();
        loop {
            let last = all.last().map(|group| group.name.as_str());
            let first = last.unwrap_or_default();
            // Pages are small, because a group can have thousands of members. Each page repeats the last group of the previous one.
            let mut page = self.storage.group_list(host, first, 10).await?;
            page.retain(|group| Some(group.name.as_str()) != last);
            if page.is_empty() {
                break;
            }
            for mut group in page {
                if let Some(policy) = &group.talks_to {
                    let element = default_policy(policy).with_attr("group", group.name.clone());
                    out.element(&element, ns::PIE);
                }
                let members = std::mem::take(&mut group.members).into_iter();
                if !group.from_directory {
                    let member = |name: String| {
                        Element::new("member", ns::EIDER_EXPORT).with_attr("name", name)
                    };
                    let element = group_element("group", &group).with_children(members.map(member));
                    out.element(&element, ns::PIE);
                }
                all.push(group);
            }
            out.drain().await?;
        }

        for group in &all {
            if group.from_directory && has_settings(group, &all) {
                let element = group_element("directory-group", group)
                    .with_attr_opt("entry-id", group.entry_id.clone());
                out.element(&element, ns::PIE);
            }
        }
        Ok(())
    }
}

fn group_element(tag: &'static str, group: &SharedGroup) -> Element {
    let viewer = |name: String| Element::new("shown-to", ns::EIDER_EXPORT).with_attr("group", name);
    Element::new(tag, ns::EIDER_EXPORT)
        .with_attr("name", group.name.clone())
        .with_attr_opt("room", group.room.clone().map(|(jid, _)| jid))
        .with_attr_opt("everybody", group.everybody.then_some("true"))
        .with_children(group.shown_to.iter().cloned().map(viewer))
}

fn default_policy(policy: &ContactPolicy) -> Element {
    Element::new("default-policy", ns::EIDER_EXPORT).with_text(policy_text(policy))
}

async fn open_host(main: &mut Output, root: &Path, host: &str) -> io::Result<Output> {
    let file = format!("{host}.xml");
    main.element(&reference(&file), ns::PIE);
    let mut out = Output::file(&root.join(file)).await?;
    out.open("host", &[("xmlns", ns::PIE), ("jid", host)]);
    Ok(out)
}

/// Creates the file of an account or a room, and adds an XInclude for it to the host's file. The file is named after `id` if the
/// name is too long, or would need escapes in a URI, which few importers decode.
async fn include(
    host: &mut Output,
    root: &Path,
    domain: &str,
    name: &str,
    id: AccountId,
) -> io::Result<Output> {
    let is_plain = |c: char| c.is_alphanumeric() || "-._~+".contains(c);
    let path = if name.chars().all(is_plain) && name.len() + ".xml".len() <= NAME_BYTES {
        format!("{domain}/{name}.xml")
    } else {
        format!("{domain}/@{id}.xml")
    };
    host.element(&reference(&path), ns::PIE);
    host.drain().await?;
    create_directory(&root.join(domain)).await?;
    Output::file(&root.join(path)).await
}

fn reference(path: &str) -> Element {
    Element::new("include", ns::XINCLUDE).with_attr("href", path)
}
