//! Logs: one line on standard error for each event.
//!
//! In JSON, every line is one flat object, so that a search can use `space` or `correlation` without knowing the
//! nesting of spans. It has `time`, `level`, `target`, `node`, `message`, the event's fields, and any further fields of
//! the enclosing spans.

use clap::ValueEnum;
use serde_json::Value;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

use super::fields::Fields;
use super::identity::NODE;
use crate::escape;
use crate::outlet::Outlet;

static LINES: Outlet = Outlet::new();

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Plain text.
    Text,
    /// One JSON object per line.
    Json,
}

pub(super) struct Logs(pub(super) Format);

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Logs {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        if let Some(span) = context.span(id) {
            span.extensions_mut().insert(fields);
        }
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        if let Some(span) = context.span(id)
            && let Some(fields) = span.extensions_mut().get_mut::<Fields>()
        {
            values.record(fields);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut said = Fields::default();
        event.record(&mut said);
        // From the innermost span outwards.
        for span in context.event_scope(event).into_iter().flatten() {
            if let Some(Fields(around)) = span.extensions().get::<Fields>() {
                for (name, value) in around {
                    said.0.entry(name).or_insert_with(|| value.clone());
                }
            }
        }
        let mut time = String::new();
        // Writing to a string cannot fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        let line = self.line(&time, event.metadata().level().as_str(), event.metadata().target(), said);
        LINES.write(std::io::stderr(), &line, |lines| {
            let gap = [
                ("message", "lines were dropped, because the log was not read".into()),
                ("lines", lines.into()),
            ];
            self.line(
                &time,
                "WARN",
                module_path!(),
                Fields(gap.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()),
            )
        });
    }
}

impl Logs {
    fn line(&self, time: &str, level: &str, target: &str, Fields(mut said): Fields) -> String {
        if self.0 == Format::Text {
            let message = said.remove("message");
            let message = message.as_ref().and_then(Value::as_str).unwrap_or_default();
            let fields: String = said.iter().map(|(name, value)| format!(" {name}={value}")).collect();
            return escape::line(&format!("{time} {level:>5} {message}{fields}"));
        }
        said.insert("time".to_owned(), time.into());
        said.insert("level".to_owned(), level.into());
        said.insert("target".to_owned(), target.into());
        if let Some(node) = NODE.get() {
            said.insert("node".to_owned(), node.to_string().into());
        }
        escape::json(Value::from(said).to_string())
    }
}
