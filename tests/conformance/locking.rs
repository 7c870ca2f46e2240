//! Who holds a group or a role: locks, leases, heartbeats, leader election and suspended pages.

mod election;
mod heartbeats;
mod leases;
mod locks;
mod suspend;
mod tabs;
