//! Reads Snikket's circles (`mod_groups_internal`) as shared groups. In these stores, `ReadLocation::user` is the circle's id.

use super::{ReadLocation, Reader};
use crate::lua::Value;
use crate::record::Viewers;
use crate::{Error, Kind, Owner, Record};

impl Reader<'_> {
    /// Remembers a circle's name, from the store `group_info`.
    pub(super) fn circle(&mut self, at: ReadLocation<'_>, table: &Value) {
        let name = table.get("name").text().unwrap_or(at.user);
        self.circles.insert(at.account(), name.to_owned());
    }

    /// Emits a circle as a group. Its table in the store `groups` has an entry for each member.
    pub(super) fn circle_members(
        &mut self,
        at: ReadLocation<'_>,
        table: &Value,
    ) -> Result<(), Error> {
        let members = table.named().map(|(name, _)| name.into_owned()).collect();
        let Some(name) = self.circles.get(&at.account()) else {
            return self.skip(at, Kind::Group, "the data has no such circle");
        };
        // Two circles may have one name. As one group, their members would see each other.
        let others = self.circles.iter();
        let namesakes = others.filter(|(other, taken)| other.host == at.host && *taken == name);
        let name = match namesakes.count() {
            1 => name.clone(),
            _ => format!("{name} ({})", at.user),
        };
        (self.sink).record(
            at.place,
            &Owner::host(at.host),
            Record::Group {
                name,
                members,
                viewers: Viewers::default(),
                room: None,
            },
        )
    }
}
