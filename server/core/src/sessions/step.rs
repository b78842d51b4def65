//! The numbers of a room's broadcasts. A session that moves in a cluster reports the last one that it has received.

use serde::{Deserialize, Serialize};

/// The number of a room's broadcast. It grows with each broadcast, and across loads of the room.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Step(pub u64);

impl Step {
    /// No broadcast. It comes before all others, so a client at this step has received nothing.
    pub const NONE: Step = Step(0);
    /// The step of everything in a loaded room whose own step is no longer known. Only a client at [`Step::NONE`] is sent that
    /// again.
    pub const FIRST: Step = Step(1);
    /// Comes after every broadcast.
    pub const MAX: Step = Step(u64::MAX);

    pub fn is_none(&self) -> bool {
        *self == Step::NONE
    }

    /// The step of the following broadcast.
    pub fn next(self) -> Step {
        self.advanced_by(1)
    }

    /// The step after this many more broadcasts.
    pub fn advanced_by(self, broadcasts: u64) -> Step {
        Step(self.0 + broadcasts)
    }

    /// The form in which members send a step: a negative number in the field for an archive position.
    pub fn to_negative_position(self) -> i64 {
        -self.0.cast_signed()
    }

    /// The inverse of [`Step::to_negative_position`]. A real archive position gives [`Step::NONE`].
    pub fn from_negative_position(position: i64) -> Step {
        Step(position.min(0).unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sessions::joined_rooms::Seat;

    #[test]
    fn a_step_travels_as_a_negative_position() {
        assert_eq!(Step(7).to_negative_position(), -7);
        assert_eq!(Step::from_negative_position(-7), Step(7));
        assert_eq!(Step::NONE.to_negative_position(), 0);
        assert_eq!(Step::from_negative_position(7), Step::NONE);
    }

    #[test]
    fn a_saved_seat_has_its_step_as_a_number_or_not_at_all() {
        for (json, step) in [
            (r#"{"address":"r@m/n","since":2,"heard":3}"#, Step::NONE),
            (
                r#"{"address":"r@m/n","since":2,"heard":3,"step":7}"#,
                Step(7),
            ),
        ] {
            let seat: Seat = serde_json::from_str(json).expect("a seat");
            assert_eq!(seat.step, step);
            assert_eq!(serde_json::to_string(&seat).expect("JSON"), json);
        }
    }
}
