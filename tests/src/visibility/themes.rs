//! Chooses the kinds of step for a seed. Most leaks need three or four particular steps in one room, which rarely meet if all
//! kinds are drawn ("swarm testing").

use super::*;

/// Kinds of step that affect each other.
const THEMES: [&str; 12] = [
    "say join leave affiliate voice kick",
    "say join leave affiliate policy subscribe",
    "say join configure subscribe register affiliate",
    "say join chat edit retract moderate clear",
    "say join affiliate register banlist filter invite logout",
    "say group subscribe arrange blockroom disable assign",
    "say chat affiliate remove destroy restart logout isolate",
    "chat block blocking logout forget arrange disable assign bot upload",
    "card publish restrict assign node contact block",
    "say join reveal subject chatgroup subscribe",
    "say affiliate link redeem recruit data pseudonym squat",
    "equip delegate promote inviting password revoke restore",
];
/// Every phase has these, so that a life does not run out of people and rooms.
const RESTORING: [&str; 3] = ["login", "reuse", "create"];
pub const PHASES: usize = 4;

/// A part of a life with one theme.
pub struct Phase {
    /// Each kind as often as its weight says.
    pub kinds: Vec<&'static Kind>,
    /// The names of its theme's kinds.
    pub theme: &'static str,
    /// The room that its steps try first.
    pub room: RoomId,
}

/// The seeds 3n, 3n + 1 and 3n + 2 have all themes between them.
fn themes_of(seed: u64) -> Vec<&'static str> {
    let lives = (THEMES.len() / PHASES) as u64;
    let random = Seeded::new(seed / lives, "themes");
    let mut themes = THEMES;
    themes.sort_by_cached_key(|_| random.u64());

    let start = (seed % lives) as usize * PHASES;
    themes[start..start + PHASES].to_vec()
}

pub fn phases(seed: u64, options: &Options) -> Vec<Phase> {
    let random = Seeded::new(seed, "phases");
    let mut phases = Vec::new();
    for theme in themes_of(seed) {
        let mut names = Vec::from_iter(theme.split(' ').chain(RESTORING));
        // Two random kinds make the combinations that no theme foresees.
        for _ in 0..2 {
            names.push(KINDS[random.below(KINDS.len() as u64) as usize].name);
        }

        let mut kinds = Vec::new();
        for kind in KINDS.iter().filter(|kind| options.allows(kind)) {
            if !options.only.is_empty() || names.contains(&kind.name) {
                kinds.extend(vec![kind; kind.weight]);
            }
        }

        let room = if theme.split(' ').any(|name| name == "group") {
            GROUP_ROOM
        } else {
            random.below(GROUP_ROOM as u64) as usize
        };
        phases.push(Phase { kinds, theme, room });
    }
    phases
}
