//! The shape and shade of each kind of message, shared by the ring and the lanes. Responses are hollow. The style
//! never depends on the sender.

use quorate_core::event::MessageKind;

use crate::render::draw_list::{DrawList, Glyph, Point, Shape, Style, Token};

/// The style of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Look {
    /// The shape.
    pub(crate) glyph: Glyph,
    /// The fill colour.
    pub(crate) fill: Token,
    /// The colour of its path.
    pub(crate) line: Token,
    /// True for a response.
    pub(crate) hollow: bool,
}

impl Look {
    /// Returns the style of this kind of message.
    #[must_use]
    pub(crate) fn of(kind: MessageKind) -> Self {
        let client = |hollow| Self { glyph: Glyph::Triangle, fill: Token::Node, line: Token::Ink, hollow };
        let copy = |hollow| Self { glyph: Glyph::Square, fill: Token::Node2, line: Token::Ink2, hollow };
        let repair = |hollow| Self { glyph: Glyph::Pentagon, fill: Token::Node2, line: Token::Ink2, hollow };
        let hint = Self { glyph: Glyph::Diamond, fill: Token::Node, line: Token::Ink2, hollow: false };
        let gossip = |glyph, hollow| Self { glyph, fill: Token::Gossip, line: Token::Gossip, hollow };
        match kind {
            MessageKind::Client | MessageKind::Forward | MessageKind::StrongRequest => client(false),
            MessageKind::ClientResponse
            | MessageKind::ForwardResponse
            | MessageKind::StrongResponse
            | MessageKind::Lease => client(true),
            MessageKind::Write | MessageKind::Read | MessageKind::AppendEntries => copy(false),
            MessageKind::WriteResponse | MessageKind::ReadResponse | MessageKind::Appended => copy(true),
            MessageKind::Hint | MessageKind::HandOff => hint,
            MessageKind::Repair | MessageKind::Transfer | MessageKind::Exchange | MessageKind::Snapshot => {
                repair(false)
            }
            MessageKind::TransferResponse | MessageKind::ExchangeResponse => repair(true),
            MessageKind::Gossip
            | MessageKind::Join
            | MessageKind::StoreIdentity
            | MessageKind::Layout
            | MessageKind::Talk
            | MessageKind::Membership
            | MessageKind::Collection => gossip(Glyph::Dot, false),
            MessageKind::Probe => gossip(Glyph::DotRing, false),
            MessageKind::ProbeResponse => gossip(Glyph::DotRing, true),
            MessageKind::RequestVote => Self { glyph: Glyph::DotRing, ..copy(false) },
            MessageKind::Vote => Self { glyph: Glyph::DotRing, ..copy(true) },
        }
    }

    /// Returns the fill and outline of the glyph.
    #[must_use]
    pub(crate) const fn style(self) -> Style {
        match (self.hollow, self.fill) {
            (true, _) => Style::stroke(self.line, 1.8).filled(Token::Stage),
            // Dots have enough contrast in both themes without an outline.
            (false, Token::Gossip) => Style::fill(Token::Gossip),
            (false, _) => Style::stroke(Token::Outline, 1.0).filled(self.fill),
        }
    }

    /// Draws the glyph, `size` pixels wide.
    pub(crate) fn draw(self, list: &mut DrawList, at: Point, size: f64, opacity: f64) {
        list.push(Shape::Glyph(self.glyph, at, size), self.style().opacity(opacity));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shape_identifies_the_kind_and_responses_are_hollow() {
        for (kind, glyph, hollow) in [
            (MessageKind::Client, Glyph::Triangle, false),
            (MessageKind::ClientResponse, Glyph::Triangle, true),
            (MessageKind::Forward, Glyph::Triangle, false),
            (MessageKind::Write, Glyph::Square, false),
            (MessageKind::WriteResponse, Glyph::Square, true),
            (MessageKind::Read, Glyph::Square, false),
            (MessageKind::Hint, Glyph::Diamond, false),
            (MessageKind::Repair, Glyph::Pentagon, false),
            (MessageKind::Gossip, Glyph::Dot, false),
            (MessageKind::Probe, Glyph::DotRing, false),
            (MessageKind::ProbeResponse, Glyph::DotRing, true),
            (MessageKind::AppendEntries, Glyph::Square, false),
            (MessageKind::Vote, Glyph::DotRing, true),
        ] {
            let look = Look::of(kind);
            assert_eq!((look.glyph, look.hollow), (glyph, hollow), "{kind:?}");
            assert_eq!(look.style().fill == Some(Token::Stage), hollow, "{kind:?}");
        }
    }
}
