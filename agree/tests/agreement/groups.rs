//! Groups whose hubs are nodes of this process, on loopback.

use std::assert_matches;
use std::time::Duration;

use rejoin::claims::{ClaimError, Claims, Group};
use rejoin::{Multiaddr, Node};
use rejoin_agree::{AgreeError, Agreement, Settings};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(90);

struct Hub {
    node: Node,
    address: Multiaddr,
    folder: TempDir,
    agreement: Option<Agreement>,
}

impl Hub {
    async fn new() -> Self {
        let node =
            Node::memory_builder().listen(["/ip4/127.0.0.1/tcp/0".parse().unwrap()]).open().await.unwrap();
        let address = format!("{}/p2p/{}", node.addresses()[0], node.id()).parse().unwrap();
        Self { node, address, folder: tempfile::tempdir().unwrap(), agreement: None }
    }

    fn file(&self) -> std::path::PathBuf {
        self.folder.path().join("agree.redb")
    }

    async fn start(&mut self, hubs: &[Multiaddr]) {
        let mut settings = Settings::new(hubs.to_vec());
        settings.snapshot_entries = 10;
        self.agreement = Some(Agreement::start(&self.node, self.file(), settings).await.unwrap());
    }

    async fn stop(&mut self) {
        self.agreement.take().expect("it runs").stop().await;
    }

    fn claims(&self) -> Claims {
        self.node.claims([]).within(PATIENCE)
    }

    /// Waits until the hub's view of its group is as wanted.
    async fn sees(&self, is_wanted: impl Fn(&Group) -> bool) -> Group {
        let begun = std::time::Instant::now();
        loop {
            let group = self.claims().group().await.unwrap();
            if is_wanted(&group) {
                return group;
            }
            assert!(begun.elapsed() < PATIENCE, "{group:?}");
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn has_no_majority(&self) -> bool {
        let claimed = self.claims().within(Duration::from_secs(2)).claim("alone", "ada", None).await;
        matches!(claimed, Err(ClaimError::NoMajority(_)))
    }
}

async fn founded(count: usize) -> (Vec<Hub>, Vec<Multiaddr>) {
    let mut hubs = futures::future::join_all((0..count).map(|_| Hub::new())).await;
    // The first is the one that founds the group.
    hubs.sort_by_key(|hub| hub.node.id());
    let list: Vec<_> = hubs.iter().map(|hub| hub.address.clone()).collect();
    for hub in &mut hubs {
        hub.start(&list).await;
    }
    for hub in &hubs {
        hub.sees(|group| group.leader.is_some()).await;
    }
    (hubs, list)
}

#[track_caller]
fn invalid<T: std::fmt::Debug>(outcome: Result<T, ClaimError>, words: &str) {
    assert_matches!(&outcome, Err(ClaimError::Invalid(why)) if why.contains(words));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_many_claims_on_all_hubs_one_wins_and_a_minority_grants_nothing() {
    let (mut hubs, list) = founded(3).await;
    let race = (0..12)
        .map(async |number| hubs[number % 3].claims().claim("names/ada", &number.to_string(), None).await);
    let outcomes = futures::future::join_all(race).await;
    let winner = outcomes.iter().position(Result::is_ok).expect("one wins").to_string();
    let losers =
        outcomes.iter().filter(|it| matches!(it, Err(ClaimError::Taken { by, .. }) if by.holder == winner));
    assert_eq!(losers.count(), 11);

    let leader = hubs[0].sees(|group| group.leader.is_some()).await.leader;
    hubs.sort_by_key(|hub| Some(hub.node.id()) != leader);
    hubs[1].stop().await;
    hubs[0]
        .sees(|group| group.hubs.iter().all(|hub| hub.behind.is_none() == (hub.id == hubs[1].node.id())))
        .await;
    invalid(hubs[0].claims().remove_hub(hubs[2].node.id()).await, "too few of the remaining hubs answer");
    hubs[2].stop().await;
    assert!(hubs[0].has_no_majority().await);
    hubs[0].sees(|group| group.leader.is_none()).await;
    hubs[1].start(&list).await;
    assert_eq!(hubs[1].claims().release("names/ada", "another").await, Ok(false));
    assert_eq!(hubs[1].claims().release("names/ada", &winner).await, Ok(true));
    assert_eq!(hubs[0].claims().read("names/ada").await, Ok(None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_grows_by_snapshots_and_outlives_its_first_hub() {
    let (mut hubs, list) = founded(1).await;
    for number in 0..60 {
        hubs[0].claims().claim(&format!("names/{number}"), "ada", None).await.unwrap();
    }
    hubs[0].sees(|group| group.entries <= 12).await;
    invalid(hubs[0].claims().remove_hub(hubs[0].node.id()).await, "the last hub");
    let (stranger, _) = founded(1).await;
    invalid(hubs[0].claims().add_hub(&stranger[0].address).await, "start it with");
    for _ in 0..2 {
        let mut new = Hub::new().await;
        new.start(&list).await;
        hubs.last().unwrap().claims().add_hub(&new.address).await.unwrap();
        new.sees(|group| group.leader.is_some()).await;
        hubs.push(new);
    }
    // The leader removes itself.
    hubs[0].claims().remove_hub(hubs[0].node.id()).await.unwrap();
    hubs[0].stop().await;
    let group = hubs[2].sees(|group| group.leader.is_some() && group.hubs.len() == 2).await;
    assert!(group.hubs.iter().all(|hub| hub.votes && hub.id != hubs[0].node.id()));
    assert_eq!(hubs[2].claims().read("names/0").await.unwrap().map(|by| by.token), Some(1));
    assert_eq!(hubs[1].claims().claim("next", "bo", None).await.map(|claim| claim.token()), Ok(61));
    let former = hubs[0].node.claims([hubs[1].address.clone()]).within(PATIENCE);
    assert_eq!(former.allow(None).await, Err(ClaimError::NotAllowed(hubs[0].node.id())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_hub_receives_a_snapshot_of_several_pieces() {
    let (mut hubs, list) = founded(1).await;
    let (claims, long) = (hubs[0].claims(), |number: u64| format!("{number:0256}"));
    for first in (0..1200).step_by(30) {
        let some = (first..first + 30).map(async |number| claims.claim(&long(number), &long(0), None).await);
        futures::future::try_join_all(some).await.unwrap();
    }
    hubs[0].sees(|group| group.entries <= 12).await;
    let mut new = Hub::new().await;
    new.start(&list).await;
    claims.add_hub(&new.address).await.unwrap();
    claims.remove_hub(hubs[0].node.id()).await.unwrap();
    hubs[0].stop().await;
    assert_eq!(new.sees(|group| group.leader == Some(new.node.id())).await.claims, 1200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_of_seven_hubs_takes_no_eighth() {
    let (hubs, list) = founded(7).await;
    let mut eighth = Hub::new().await;
    eighth.start(&list).await;
    invalid(hubs[0].claims().add_hub(&eighth.address).await, "at most 7 hubs");
    hubs[0].claims().add_hub(&list[6]).await.expect("a member may be added again");
}

/// With its old seat, it would elect the hub that lacks the claim.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hub_that_lost_its_file_has_no_vote_until_it_is_added_again() {
    let (mut hubs, list) = founded(3).await;
    hubs[2].stop().await;
    let token = hubs[0].claims().claim("names/ada", "ada", None).await.unwrap().token();
    hubs[1].stop().await;
    hubs[0].stop().await;
    std::fs::remove_file(hubs[0].file()).unwrap();
    hubs[0].start(&list).await;
    hubs[2].start(&list).await;
    assert!(hubs[2].has_no_majority().await && hubs[0].has_no_majority().await);
    hubs[1].start(&list).await;
    assert_eq!(hubs[2].claims().read("names/ada").await.unwrap().map(|by| by.token), Some(token));
    assert_eq!(hubs[0].claims().group().await.unwrap().hubs, [], "it founds no second group");
    hubs[2].claims().add_hub(&list[0]).await.unwrap();
    hubs[0].sees(|group| group.hubs.len() == 3 && group.leader.is_some()).await;
    hubs[1].stop().await;
    assert_eq!(hubs[0].claims().read("names/ada").await.unwrap().map(|by| by.token), Some(token));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_renews_and_steps_down_by_itself_and_its_successor_has_a_higher_token() {
    let ((mut hubs, list), ttl) = (founded(1).await, Duration::from_secs(4));
    let device = Node::memory().await.unwrap();
    let remote = device.claims(list.clone()).within(PATIENCE);
    assert_eq!(remote.lead("job", ttl).elected().await, Err(ClaimError::NotAllowed(device.id())));
    assert_eq!(remote.group().await, Err(ClaimError::NotAllowed(device.id())));
    hubs[0].claims().allow(Some(device.id())).await.unwrap();
    assert_eq!(remote.remove_hub(hubs[0].node.id()).await, Err(ClaimError::NotAllowed(device.id())));

    let mut first = remote.lead("job", ttl);
    let token = first.elected().await.unwrap();
    let mut second = remote.lead("job", ttl);
    assert!(timeout(ttl + ttl / 2, second.elected()).await.is_err(), "the lease is renewed");
    assert_eq!((first.token(), second.token()), (Some(token), None));
    assert_eq!(first.resign().await, Ok(true));
    let next = timeout(PATIENCE, second.elected()).await.unwrap().unwrap();
    assert!(next > token);

    hubs[0].stop().await;
    assert_eq!(timeout(PATIENCE, second.changed()).await, Ok(Ok(None)), "no hub tells it");
    hubs[0].start(&list).await;
    assert!(timeout(PATIENCE, second.elected()).await.unwrap().unwrap() >= next);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_input_is_rejected_with_its_cause() {
    let (mut hub, other) = (Hub::new().await, Hub::new().await);
    assert_eq!(hub.claims().read("k").await, Err(ClaimError::NoGroup));
    assert_eq!(
        other.node.claims([hub.address.clone()]).within(PATIENCE).read("k").await,
        Err(ClaimError::NoGroup)
    );
    invalid(hub.claims().read("").await, "1 to 256 bytes");
    invalid(hub.claims().claim("k", &"x".repeat(257), None).await, "has 257");
    invalid(hub.claims().claim("k", "ada", Some(Duration::MAX)).await, "1 second to 30 days");
    invalid(other.node.claims(hub.node.addresses()).read("k").await, "not the full address");

    let list = [hub.address.clone()];
    let start = async |node: &Node, file, hubs: &[Multiaddr]| {
        Agreement::start(node, file, Settings::new(hubs.to_vec())).await.unwrap_err()
    };
    let twice = start(&hub.node, hub.file(), &[list.clone(), list.clone()].concat()).await;
    assert_matches!(twice, AgreeError::Settings(why) if why.contains("twice"));
    hub.start(&list).await;
    hub.stop().await;
    assert!(start(&other.node, hub.file(), &list).await.to_string().contains("another id"));
    let bytes = std::fs::read(hub.file()).unwrap();
    for length in [0, bytes.len() / 2] {
        std::fs::write(hub.file(), &bytes[..length]).unwrap();
        assert_matches!(start(&hub.node, hub.file(), &list).await, AgreeError::File { .. }, "{length} bytes");
    }
}
