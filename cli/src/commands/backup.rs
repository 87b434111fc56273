//! Creates, verifies and restores backups, and salvages damaged files.

use std::path::{Path, PathBuf};

use rejoin::{Error, Node, Restore, Salvage, Salvaged, Saved, Space, verify_backup};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::progress::with_progress;
use super::resolve;
use crate::answer::{Answer, Unit};
use crate::arguments;
use crate::failure::{DAMAGED, Failure, unusable};
use crate::phrases::count;
use crate::request::absolute;

/// Writes a backup. With `advises`, it also reminds the owner of a closed space to save the device key.
pub(super) async fn backup(
    node: &Node,
    arguments::Backup { space, file, force }: &arguments::Backup,
    advises: bool,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let file = PathBuf::from(absolute(file)?);
    let spaces = match space {
        Some(space) => vec![resolve::space(node, space)?],
        None => check_all(node).map(|()| resolve::awake(node))?,
    };
    let (tell, told) = watch::channel(None);
    let progress = move |now: rejoin::Progress| _ = tell.send_replace(Some((now.done, now.of)));
    let work = async {
        if space.is_none() {
            node.backup_all(&file, *force, progress).await
        } else if *force {
            node.backup_replacing(&spaces, &file, progress).await
        } else {
            node.backup(&spaces, &file, progress).await
        }
    };
    for aside in node.quarantined().iter().map(|file| file.display().to_string()) {
        let id = resolve::space_of_file(aside.as_ref()).filter(|id| space.is_none() || spaces[0].id() == *id);
        if let Some(damaged) = id.and_then(|id| node.listed(&id)) {
            answer.note(format!(
                "{} was damaged and may lack rows: try `rejoin salvage {aside}`, or `restore --into-space` with an older backup",
                damaged.name
            ));
        }
    }
    let saved = with_progress(work, told, Unit::Rows, answer).await?;
    let is_own = |space: &&Space| {
        space.is_closed() && space.genesis().ok().flatten().is_some_and(|it| it.owner() == node.device())
    };
    if let Some(space) = spaces.iter().filter(|_| advises).find(is_own) {
        answer.note(format!(
            "this device owns {}, and a backup does not hold its key: keep a copy of device.key too",
            space.name()
        ));
    }
    let bytes = std::fs::metadata(&file).map_or(0, |facts| facts.len());
    let spaces: Vec<Value> = saved.iter().map(describe).collect();
    answer.say(json!({ "file": file.display().to_string(), "bytes": bytes, "spaces": spaces }));
    Ok(())
}

/// Fails if there is no space or if one is unusable, so that a full backup never omits a space silently.
fn check_all(node: &Node) -> Result<(), Failure> {
    if let Some(mut failure) = unusable(node).into_iter().next() {
        failure.words += "; name the spaces to save, one by one";
        return Err(failure);
    }
    match node.space_count() {
        0 => Err(Failure::other("there is no space yet: create one with `rejoin new NAME`".into())),
        _ => Ok(()),
    }
}

pub(super) async fn restore(
    node: &Node,
    asked: &arguments::Restore,
    advises: bool,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let file = PathBuf::from(absolute(&asked.file)?);
    let what = Restore { only: asked.space.clone(), name: asked.name.clone() };
    let (tell, told) = watch::channel(None);
    let progress = move |now: rejoin::Progress| _ = tell.send_replace(Some((now.done, now.of)));
    let aside = node.quarantined();
    let work = node
        .restore_each(file, what, progress, |space, saved| (space.name().to_owned(), space.role(), saved));
    let spaces = with_progress(work, told, Unit::Bytes, answer).await?;
    let mut restored = Vec::new();
    for (name, role, saved) in spaces {
        if advises && role.is_none() {
            answer.note(format!("this device is not a member of {name}: put the saved device.key into the data directory, or get an invitation"));
        }
        let mut described = describe(&saved);
        described["name"] = name.into();
        described["retired"] = saved.about.replica.map(|old| old.to_string()).into();
        restored.push(described);
    }
    answer.say(restored.into());
    for file in node.quarantined().iter().filter(|file| advises && !aside.contains(file)) {
        let file = file.display();
        answer.note(format!("the damaged file was set aside: run `rejoin salvage {file}` to recover the changes since this backup"));
    }
    if advises {
        answer.note("the next sync deletes the rows that were deleted since this backup; after it, `restore --into-space` brings them back");
    }
    Ok(())
}

pub(super) async fn salvage(
    node: &Node,
    file: &str,
    what: Salvage,
    advises: bool,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let Salvaged { written, here, removed, overtaken, of_others, before, unreadable } =
        node.salvage(absolute(file)?, what).await.map_err(|error| match error {
            Error::NotYetInSync => Failure {
                words: format!("{error}; pass `--alone` if no other device has it"),
                ..Failure::from(&error)
            },
            other => Failure::from(other),
        })?;
    answer.say(json!({
        "written": written, "here": here, "removed": removed, "overtaken": overtaken, "of_others": of_others,
        "before": before, "unreadable": unreadable,
    }));
    if advises && unreadable > 0 {
        answer.note(format!(
            "{} of this file cannot be read: if no other device has them, try `restore --into-space` with a backup",
            count(unreadable, "change")
        ));
    }
    if advises && of_others > 0 {
        answer.note(format!(
            "skipped {} of other devices: if those devices are permanently gone, pass `--others`",
            count(of_others, "change")
        ));
    }
    Ok(())
}

/// Verifies a backup file, without a node.
pub(crate) async fn verify(file: &Path, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let (tell, told) = watch::channel(None);
    let work = verify_backup(file, move |now| _ = tell.send_replace(Some((now.done, now.of))));
    let found = match with_progress(work, told, Unit::Bytes, answer).await {
        Ok(saved) => saved.iter().map(|saved| sound(&describe(saved))).collect(),
        Err(error) => {
            let failure = Failure::from(&error);
            answer.bad_news(if failure.code == DAMAGED { DAMAGED } else { failure.code });
            vec![json!({ "name": null, "id": null, "sound": false, "error": failure.words })]
        }
    };
    answer.say(Value::Array(found));
    Ok(())
}

fn sound(described: &Value) -> Value {
    let mut found = described.clone();
    found["sound"] = true.into();
    found["error"] = Value::Null;
    found
}

fn describe(saved: &Saved) -> Value {
    json!({
        "name": rejoin::name_in(saved),
        "id": saved.about.space.to_string(),
        "rows": saved.contents.rows,
        "root": saved.about.root.to_string(),
        "made_at": saved.about.made_ms,
    })
}
