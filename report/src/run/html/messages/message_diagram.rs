//! A space-time diagram of messages. Each node or client has a vertical line, time runs downwards,
//! and each message or annotation has a row.
//!
//! Rows are in time order and evenly spaced. An arrow starts in the row where its message was sent,
//! and ends between the rows where it arrived.

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;

/// Widths in pixels: of the time column, of all participants' columns together (if their names
/// fit), of one participant's column at most, and of the description column.
const TIME_WIDTH: usize = 88;
const PARTICIPANTS_WIDTH: usize = 680;
const MAX_PARTICIPANT_WIDTH: usize = 136;
const DESCRIPTION_WIDTH: usize = 620;
/// Width of a character in pixels, rounded up.
const CHAR_WIDTH: usize = 8;
/// Heights in pixels of the header and of a row.
const HEADER_HEIGHT: usize = 24;
const ROW_HEIGHT: usize = 22;
/// Maximum number of characters in a participant's name, an arrow's label and a row's description.
const MAX_NAME_CHARS: usize = 12;
const MAX_LABEL_CHARS: usize = 28;
const MAX_DESCRIPTION_CHARS: usize = 84;

/// A node or client, which is drawn as a vertical line.
pub(crate) struct Participant {
    pub(crate) name: String,
    pub(crate) is_client: bool,
}

/// One row of the diagram: a message or another event. Participants are identified by index.
pub(crate) struct DiagramRow {
    /// Time in nanoseconds, used to order the rows.
    pub(crate) at: u64,
    /// The formatted time.
    pub(crate) time: String,
    pub(crate) class: &'static str,
    pub(crate) mark: RowSymbol,
    pub(crate) description: String,
    /// Text of the tooltip. Empty for none.
    pub(crate) details: String,
}

pub(crate) enum RowSymbol {
    Arrow {
        from: usize,
        to: usize,
        label: String,
        end: Delivery,
    },
    Dot(usize),
    /// A horizontal line across the whole diagram, with the row's text on it.
    Rule,
}

/// The outcome of sending a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Arrived(u64),
    Lost,
    Unknown,
}

/// Renders the diagram in a scrolling box, with the participants' names in a fixed header.
pub(crate) fn draw_message_diagram(lanes: &[Participant], mut rows: Vec<DiagramRow>) -> Html {
    sort::by(&mut rows, |row| row.at);
    let even_width = (PARTICIPANTS_WIDTH / lanes.len().max(1)).min(MAX_PARTICIPANT_WIDTH);
    let name = |lane: &Participant| truncate_with_ellipsis(&lane.name, MAX_NAME_CHARS);
    let (mut text_x, mut centres) = (TIME_WIDTH, Vec::new());
    for lane in lanes {
        let width = even_width.max(name(lane).chars().count() * CHAR_WIDTH + 4);
        centres.push(text_x + width / 2);
        text_x += width;
    }
    text_x += 2 * CHAR_WIDTH;
    let (width, height) = (text_x + DESCRIPTION_WIDTH, (rows.len() + 1) * ROW_HEIGHT);
    html! {
        div.diagram tabindex="0" {
            svg.messages.names width=(width) height=(HEADER_HEIGHT) {
                @for (lane, x) in lanes.iter().zip(&centres) {
                    text.name.outer[lane.is_client] x=(x) y="16" { (name(lane)) }
                }
            }
            svg.messages width=(width) height=(height) role="group" aria-label="Message diagram, one row per message" {
                @for (lane, x) in lanes.iter().zip(&centres) {
                    path.lane.outer[lane.is_client] d=(format!("M{x} 0V{height}")) {}
                }
                @for index in 0..rows.len() { (draw_row(&rows, index, &centres, text_x)) }
            }
        }
    }
}

/// Draws the row at `index`. `centres` are the x coordinates of the participants, and `text_x` is that
/// of the descriptions.
fn draw_row(rows: &[DiagramRow], index: usize, centres: &[usize], text_x: usize) -> Html {
    let row = &rows[index];
    let symbol = match &row.mark {
        RowSymbol::Arrow { from, to, label, end } => {
            let rows_later = match end {
                Delivery::Arrived(at) => rows[index + 1..].partition_point(|row| row.at < *at),
                Delivery::Lost | Delivery::Unknown => 0,
            };
            draw_arrow([centres[*from], centres[*to]], rows_later, label, *end, text_x)
        }
        RowSymbol::Dot(lane) => html! { circle cx=(centres[*lane]) r="4.5" {} },
        RowSymbol::Rule => {
            html! { path d=(format!("M{TIME_WIDTH} 8H{}", text_x + DESCRIPTION_WIDTH)) {} }
        }
    };
    let x = if matches!(row.mark, RowSymbol::Rule) { TIME_WIDTH } else { text_x };
    let max_chars = MAX_DESCRIPTION_CHARS + (text_x - x) / CHAR_WIDTH;
    html! {
        g class=(row.class) transform=(format!("translate(0 {})", (index + 1) * ROW_HEIGHT - 5)) {
            @if !row.details.is_empty() { title { (row.details) } }
            text y="4" { (row.time) }
            (symbol)
            text x=(x) y="4" { (truncate_with_ellipsis(&row.description, max_chars)) }
        }
    }
}

/// Draws an arrow between two x coordinates. Its label stays to the left of the x coordinate `right`.
fn draw_arrow(
    [from, to]: [usize; 2],
    rows_later: usize,
    label: &str,
    end: Delivery,
    right: usize,
) -> Html {
    let (x, y) = (to as f64 - from as f64, (rows_later * ROW_HEIGHT + ROW_HEIGHT / 3) as f64);
    let arrow = match end {
        Delivery::Arrived(_) if from == to => html! {
            path d=(format!("M{from} 0c24 0 24 {y} 0 {y}")) {}
            path.tip d=(format!("M{to} {y}l7 -3v6z")) {}
        },
        Delivery::Arrived(_) => {
            let (dx, dy) = (x / x.hypot(y), y / x.hypot(y));
            let tip = format!(
                "M{to} {y}l{:.0} {:.0} {:.0} {:.0}z",
                -8.0 * dx - 3.0 * dy,
                -8.0 * dy + 3.0 * dx,
                6.0 * dy,
                -6.0 * dx,
            );
            html! { path d=(format!("M{from} 0L{to} {y}")) {} path.tip d=(tip) {} }
        }
        // An undelivered message stops just short of the receiver's vertical line.
        Delivery::Lost | Delivery::Unknown => {
            let stop = to as f64 - 9.0 * x.signum();
            let cross = if end == Delivery::Lost { "m-4 -4l8 8m0 -8l-8 8" } else { "" };
            html! {
                path.open d=(format!("M{from} 0L{stop} {y}")) {}
                path d=(format!("M{stop} {y}{cross}")) {}
            }
        }
    };
    let label = truncate_with_ellipsis(label, MAX_LABEL_CHARS);
    let width = label.chars().count() * (CHAR_WIDTH - 1) + 4;
    let label_x = if to < from { from.saturating_sub(width) } else { from + 4 };
    let label_x = label_x.min(right.saturating_sub(width)).max(TIME_WIDTH);
    html! {
        (arrow)
        @if !label.is_empty() { text.label x=(label_x) y="-5" { (label) } }
    }
}
