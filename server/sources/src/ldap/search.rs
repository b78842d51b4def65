//! Searches that return all matching entries or fail, and the escaping of values in filters.

use ldap3::adapters::PagedResults;
use ldap3::{Ldap, Scope, SearchEntry};

use super::servers::describe;
use crate::{Fault, Steps};

/// The page size of a search. It is below the limits of OpenLDAP and Active Directory.
const PAGE_ENTRIES: i32 = 250;
/// The most text that is read in one search.
const RESULT_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The result codes which mean that this server has no such base: referral, noSuchObject and invalidDNSyntax.
const NO_SUCH_BASE: [u32; 3] = [10, 32, 34];

pub(super) struct Search<'a> {
    pub base: &'a str,
    pub scope: Scope,
    pub filter: &'a str,
    pub attributes: Vec<String>,
}

impl Search<'_> {
    /// Runs the search, and returns all entries. A size or time limit, a missing base and a base on another server are faults.
    ///
    /// References to other servers below the base are not followed: Active Directory sends some with every search of a domain.
    pub(super) async fn run(
        self,
        ldap: &mut Ldap,
        steps: &Steps,
    ) -> Result<Vec<SearchEntry>, Fault> {
        self.run_accepting(&[], ldap, steps).await
    }

    /// Like [`Search::run`], but a missing base has no entries.
    pub(super) async fn run_if_base_exists(
        self,
        ldap: &mut Ldap,
        steps: &Steps,
    ) -> Result<Vec<SearchEntry>, Fault> {
        self.run_accepting(&NO_SUCH_BASE, ldap, steps).await
    }

    /// Runs the search. The result codes in `accepted` count as success.
    async fn run_accepting(
        self,
        accepted: &[u32],
        ldap: &mut Ldap,
        steps: &Steps,
    ) -> Result<Vec<SearchEntry>, Fault> {
        let (base, filter) = (self.base, self.filter);
        steps.note(|| format!("search {base} for {filter}"));
        let paged = PagedResults::<String, Vec<String>>::new(PAGE_ENTRIES);
        let stream = ldap.streaming_search_with(paged, base, self.scope, filter, self.attributes);
        let mut stream = stream.await?;
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while let Some(entry) = stream.next().await? {
            if entry.is_ref() || entry.is_intermediate() {
                continue;
            }
            let entry = SearchEntry::construct(entry);
            let values = entry.attrs.values().flatten();
            bytes += entry.dn.len() + values.map(String::len).sum::<usize>();
            if bytes > RESULT_BYTES_MAX {
                return Err(Fault(format!("the search below {base} finds too much")));
            }
            entries.push(entry);
        }
        let result = stream.finish().await;
        if result.rc != 0 && !accepted.contains(&result.rc) {
            let reason = describe(&result);
            return Err(Fault(format!("the search below {base} failed: {reason}")));
        }
        steps.note(|| match entries.as_slice() {
            [one] => format!("found {}", one.dn),
            all => format!("found {} entries", all.len()),
        });
        Ok(entries)
    }
}

/// The values of an attribute, whose name may have any case.
pub(super) fn values<'e>(entry: &'e SearchEntry, attribute: &str) -> &'e [String] {
    let mut all = entry.attrs.iter();
    let found = all.find(|(name, _)| name.eq_ignore_ascii_case(attribute));
    found
        .map(|(_, values)| values.as_slice())
        .unwrap_or_default()
}

/// The first value of a binary attribute. The library returns it as text if it happens to be valid UTF-8.
pub(super) fn binary<'e>(entry: &'e SearchEntry, attribute: &str) -> Option<&'e [u8]> {
    let mut all = entry.bin_attrs.iter();
    let found = all.find(|(name, _)| name.eq_ignore_ascii_case(attribute));
    let bytes = found
        .and_then(|(_, values)| values.first())
        .map(Vec::as_slice);
    bytes.or_else(|| values(entry, attribute).first().map(String::as_bytes))
}
