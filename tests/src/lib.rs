//! Real servers, real clients, protocol scripts, bad input, load and loss.

pub mod federation;
pub mod fuzz;
pub mod gateways;
pub mod harness;
pub mod hostile;
pub mod load;
pub mod loss;
pub mod scripts;
pub mod visibility;
