//! Work that the sync protocol requires of any engine. The time of these parts is a lower bound for a workload.

/// A step that is measured alone, in the same run.
#[derive(Clone, Copy)]
pub(crate) struct Part {
    label: &'static str,
    /// The case, the contender and the name of its figure.
    source: [&'static str; 3],
    /// The unit of that figure, in milliseconds.
    unit: f64,
}

/// Parts, and how often a workload needs each.
pub(crate) type Parts = &'static [(u32, Part)];

pub(crate) const SIGN: Part = of_signing("sign", "sign us");
pub(crate) const VERIFY: Part = of_signing("verify", "check us");
pub(crate) const VERIFY_BUSY: Part = of_signing("verify a busy key", "busy us");
/// A link is longer than a row, and cannot be hashed together with the next one.
pub(crate) const LINK: Part = of_signing("hash a link of a chain", "hash us");
pub(crate) const LEAF: Part = of_signing("hash a leaf", "leaf us");
pub(crate) const BATCH: Part = of_signing("verify 15 signatures in a batch", "batch us");
pub(crate) const ECHO: Part =
    Part { label: "echo on a libp2p stream", source: ["W13 there and back", "libp2p", "p50 ms"], unit: 1.0 };

const fn of_signing(label: &'static str, name: &'static str) -> Part {
    Part { label, source: ["signing once", "rejoin", name], unit: 1e-3 }
}

/// Lists the parts, and adds their milliseconds. Returns `None` if there are none, or one was not measured.
pub(crate) fn sum(parts: Parts, figure: impl Fn([&str; 3]) -> Option<f64>) -> Option<(String, f64)> {
    let (mut labels, mut total) = (Vec::new(), 0.0);
    for (count, Part { label, source, unit }) in parts {
        labels.push(format!("{count} x {label}"));
        total += f64::from(*count) * unit * figure(*source)?;
    }
    (!parts.is_empty()).then(|| (labels.join(", "), total))
}
