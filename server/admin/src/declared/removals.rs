//! Refuses to take away what the configuration declares. The next pass would give it back within minutes.

use eider_config::Config;
use eider_storage::SharedGroup;
use eider_xmpp::payload::muc::Affiliation;

use crate::protocol::Failure;

fn refusal(what: &str) -> Failure {
    let what = format!("the configuration declares {what}, so the server would undo this");
    Failure::usage(what).hint("take it out of the configuration first, and reload")
}

/// Checks the change of a group from `before` to `after`, which is `None` for its removal.
pub(crate) fn check_group(
    config: &Config,
    host: &str,
    before: &SharedGroup,
    after: Option<&SharedGroup>,
) -> Result<(), Failure> {
    let address = format!("{}@{host}", before.name);
    let declared = config.groups.iter().find(|one| one.name == address);
    let Some(declared) = declared.filter(|_| !before.from_directory) else {
        return Ok(());
    };
    let Some(after) = after else {
        return Err(refusal(&format!("the group {address}")));
    };

    for jid in declared.members.iter().flatten() {
        let name = jid.split('@').next().unwrap_or_default();
        let has = |group: &SharedGroup| group.members.iter().any(|member| member == name);
        if has(before) && !has(after) {
            return Err(refusal(&format!("{jid} as a member of {address}")));
        }
    }
    if let Some((room, _)) = &before.room
        && declared.room.as_ref() == Some(room)
        && after.room.is_none()
    {
        return Err(refusal(&format!("{room} as the room of {address}")));
    }
    Ok(())
}

/// Checks the change of somebody's affiliation with a room.
pub(crate) fn check_affiliation(
    config: &Config,
    room: &str,
    jid: &str,
    before: &str,
    after: &str,
) -> Result<(), Failure> {
    let [before, after] =
        [before, after].map(|name| Affiliation::from_name(name).unwrap_or_default());
    let Some(listed) = config.restored_affiliation(room, jid, before, after) else {
        return Ok(());
    };
    let listed = listed.as_str();
    Err(refusal(&format!("{jid} among the {listed}s of {room}")))
}
