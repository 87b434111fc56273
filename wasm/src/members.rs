//! Closed spaces: members, roles and invitations.

use std::time::UNIX_EPOCH;

use js_sys::{Array, Promise, Uint8Array};
use rejoin::core::DeviceKey;
use rejoin::core::id::parse_hex;
use rejoin::{Adoptable, Error, Invitation, Role};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at;
use crate::error::{Result, fail, promise, thrown};
use crate::node::Node;
use crate::space::Space;
use crate::value::array;
use crate::written::{Written, patience, time};

fn device(text: &str) -> Result<DeviceKey> {
    parse_hex(text)
        .map(DeviceKey)
        .ok_or_else(|| fail("VALUE", "this names no device: use a member's `device`, not a peer id"))
}

/// Converts a JavaScript number to a byte count.
#[allow(clippy::cast_possible_truncation, reason = "up to 2^53 all are whole")]
fn whole(bytes: f64) -> Result<u64> {
    let is_whole = (0.0..=9_007_199_254_740_992.0).contains(&bytes);
    if is_whole { Ok(bytes as u64) } else { Err(fail("VALUE", "this is no number of bytes")) }
}

#[wasm_bindgen]
impl Node {
    /// Creates a closed space, which only members can access.
    #[wasm_bindgen(js_name = createClosed, unchecked_return_type = "Promise<Space>")]
    pub fn create_closed(&self, name: String) -> Promise {
        let node = self.node.clone();
        promise(async move { Ok(Space(node.create_closed(&name).await.map_err(thrown)?).into()) })
    }
}

#[wasm_bindgen]
impl Space {
    /// Returns this device's role. Undefined before a closed space admits it, and after it is removed.
    pub fn role(&self) -> Option<String> {
        self.0.role().map(|role| role.to_string())
    }

    /// Returns the members of a closed space: device, role, name, admitting device and quota in bytes.
    #[wasm_bindgen(
        unchecked_return_type = "[device: string, role: string, name: string, by: string | undefined, quota: number | undefined][]"
    )]
    pub fn members(&self) -> Result<Array> {
        at::outside(&self.0)?;
        let members = self.0.members().get().map_err(thrown)?;
        let named = |device: &DeviceKey| JsValue::from(device.to_string());
        let listed = members.iter().map(|member| {
            let by = member.by.as_ref().map_or(JsValue::UNDEFINED, named);
            let (role, name) = (member.role.to_string().into(), member.name.as_str().into());
            let quota = member.quota.map_or(JsValue::UNDEFINED, |bytes| JsValue::from_f64(bytes as f64));
            JsValue::from(Array::of5(&named(&member.device), &role, &name, &by, &quota))
        });
        Ok(listed.collect())
    }

    /// Creates a ticket that admits one device, once.
    pub fn invite(&self, role: String, millis: f64) -> Promise {
        let space = self.0.clone();
        promise(async move {
            let role: Role = role.parse().map_err(|error| fail("VALUE", &format!("{error}")))?;
            Ok(space.invite(role, time(millis)?).await.map_err(thrown)?.to_string().into())
        })
    }

    /// Removes a member and those it let in. With a time in milliseconds since 1970, revokes their changes after it.
    #[wasm_bindgen(js_name = removeMember)]
    pub fn remove_member(&self, member: String, as_of: Option<f64>) -> Promise {
        let space = self.0.clone();
        promise(async move {
            let device = device(&member)?;
            let removed = match as_of {
                Some(millis) => {
                    let version = space.version_as_of(UNIX_EPOCH + time(millis)?).map_err(thrown)?;
                    space.remove_member_as_of(&device, &version).await.map(drop)
                }
                None => space.remove_member(&device).await,
            };
            removed.map_err(thrown).map(|()| JsValue::UNDEFINED)
        })
    }

    /// Gives a member another name.
    #[wasm_bindgen(js_name = renameMember)]
    pub fn rename_member(&self, member: &str, name: &str) -> Result<Written> {
        at::outside(&self.0)?;
        Written::of(self.0.rename_member(&device(member)?, name))
    }

    /// The bytes that count against a member's quota.
    pub fn used(&self, member: &str) -> Result<f64> {
        at::outside(&self.0)?;
        Ok(self.0.usage().map_err(thrown)?.get(&device(member)?).map_or(0.0, |bytes| *bytes as f64))
    }

    /// The invitations that can still be used.
    #[wasm_bindgen(unchecked_return_type = "[id: string, role: string, expires: number][]")]
    pub fn invitations(&self) -> Result<Array> {
        at::outside(&self.0)?;
        let row = |it: Invitation| {
            Array::of3(&it.id.to_string().into(), &it.role.to_string().into(), &(it.until_ms as f64).into())
        };
        Ok(self.0.invitations().into_iter().map(row).collect())
    }

    /// Cancels an invitation.
    #[wasm_bindgen(js_name = cancelInvitation)]
    pub fn cancel_invitation(&self, id: String) -> Promise {
        let space = self.0.clone();
        promise(async move {
            space.cancel_invitation(&device(&id)?).await.map_err(thrown).map(|()| JsValue::UNDEFINED)
        })
    }

    /// Sets a member's storage quota in bytes. Undefined removes it.
    #[wasm_bindgen(js_name = limitMember)]
    pub fn limit_member(&self, member: String, bytes: Option<f64>) -> Promise {
        let space = self.0.clone();
        promise(async move {
            let bytes = bytes.map(whole).transpose()?;
            space.limit_member(&device(&member)?, bytes).await.map_err(thrown).map(|()| JsValue::UNDEFINED)
        })
    }

    /// Writes a removed member's revoked changes again, and returns the number of rows.
    pub fn adopt(&self, member: &str, deletions: bool) -> Result<usize> {
        at::outside(&self.0)?;
        let adopt = if deletions { rejoin::Space::adopt } else { rejoin::Space::adopt_without_deletions };
        adopt(&self.0, &device(member)?).detach().map_err(thrown)
    }

    /// The rows that `adopt` would write or delete.
    #[wasm_bindgen(unchecked_return_type = "[path: string, key: unknown, isDeletion: boolean][]")]
    pub fn adoptable(&self, member: &str) -> Result<Array> {
        at::outside(&self.0)?;
        let row = |it: Adoptable| array(&[it.path.into(), it.key.into(), it.is_deletion.into()]);
        Ok(self.0.adoptable(&device(member)?).map_err(thrown)?.into_iter().map(row).collect())
    }

    /// Waits until a closed space has let this device in.
    #[wasm_bindgen(js_name = letIn)]
    pub fn let_in(&self, millis: f64) -> Promise {
        let space = self.0.clone();
        promise(async move {
            let role = space.let_in(patience(millis)?).await.map_err(thrown)?;
            Ok(role.to_string().into())
        })
    }

    /// Returns the metadata that another node of this device needs to load the space, as pairs of name and value.
    #[wasm_bindgen(unchecked_return_type = "[name: string, value: Uint8Array][]")]
    pub fn facts(&self) -> Result<Array> {
        let facts = self.0.facts_for_others().map_err(|error| thrown(Error::Store(error)))?;
        let pair = |(name, value): (&str, Vec<u8>)| {
            JsValue::from(Array::of2(&name.into(), &Uint8Array::from(&value[..])))
        };
        Ok(facts.into_iter().map(pair).collect())
    }
}
