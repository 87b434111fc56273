//! New names of members. They are rows of the space, so devices of every release pass them on.

use std::ops::ControlFlow;

use rejoin_core::crdt::LwwMapView;
use rejoin_core::identity::Identity as _;
use rejoin_core::limits::MEMBER_NAME_BYTES;
use rejoin_core::members::{Member, Members, Refused, Role};
use rejoin_core::row::ReadRows;
use rejoin_core::value::{ValueError, decode_element};
use rejoin_core::{DeviceKey, Value};
use rejoin_net::replica::{News, Replica};

use crate::{Commit, Error, Space};

/// A map from device key to name.
const NAMES: &str = "rejoin/names";

impl Space {
    /// Renames a member. A name has 1 to 64 bytes. Admins may rename any member, and writers may rename themselves.
    pub fn rename_member(&self, device: &DeviceKey, name: &str) -> Commit<()> {
        let may = self.replica().members(|members, own| may_rename(members, &own.device(), device));
        self.work(|batch| {
            if !may.ok_or_else(|| Error::NotClosed(self.name().to_owned()))? {
                return Err(Error::Members(Refused::NotAllowed));
            }
            if !is_name(name) {
                return Err(ValueError::Custom("a member's name is one line of 1 to 64 bytes".into()).into());
            }
            Ok(LwwMapView::at(NAMES)?.put(batch.rows(), device.to_string(), name)?)
        })
    }
}

fn may_rename(members: &Members, author: &DeviceKey, member: &DeviceKey) -> bool {
    author == member || members.role(author) == Some(Role::Admin)
}

fn is_name(name: &str) -> bool {
    (1..=MEMBER_NAME_BYTES).contains(&name.len()) && !name.bytes().any(|byte| byte.is_ascii_control())
}

pub(super) fn are_in(news: &News) -> bool {
    matches!(news, News::Changed { rows, more } if *more || rows.iter().any(|row| row.path() == NAMES))
}

/// Lists members under their current names.
pub(crate) fn renamed(replica: &Replica, list: fn(&Members) -> Vec<Member>) -> Vec<Member> {
    let Some(mut listed) = replica.members(|members, _| list(members)) else { return Vec::new() };
    let mut names = Vec::new();
    // If the store cannot be read, members keep their first names.
    let _ = replica.read(|rows| {
        let scanned = rows.scan(LwwMapView::at(NAMES)?.object(), &[], &mut |row, entries| {
            names.extend(
                decode_element(row.element())
                    .ok()
                    .zip(entries.iter().max_by_key(|entry| entry.rank()).cloned()),
            );
            ControlFlow::Continue(())
        });
        scanned.map_err(Error::from)
    });
    for member in &mut listed {
        let key = Value::Text(member.device.to_string());
        // Any writer can put a row there, so the reader checks the author.
        if let Some((_, entry)) = names.iter().find(|(device, _)| *device == key)
            && let Ok(Some((author, _))) = replica.device_of(&entry.dot.replica)
            && replica.members(|members, _| may_rename(members, &author, &member.device)) == Some(true)
            && let Ok(Value::Text(name)) = Value::decode(&entry.payload)
            && is_name(&name)
        {
            member.name = name;
        }
    }
    listed
}
