//! The messages of a probe or a rumour, with their colours and labels.

use quorate_core::event::MessageKind;
use quorate_core::membership::{ChangeKind, State};
use quorate_core::view::Endpoint;

use super::probe::{Kind, Probe};
use super::rumour::{Rumour, index_of};
use super::subject::Subject;
use crate::model::trace::MessageId;
use crate::render::draw_list::{Style, Token};
use crate::views::cluster::{Cluster, Label, Message, in_flight};

/// The largest number of a rumour's arrows that are all bold and labelled.
const LABELLED_MAX: usize = 5;
/// The largest cluster in which single arrows of a rumour are distinguishable.
const NODES_MAX: usize = 128;

pub(super) fn add_probe(cluster: &mut Cluster<'_>, probe: &Probe<'_>) {
    for message in &probe.messages {
        let Some(arrow) = cluster.model.trace.arrow(MessageId::Sending(message.id)) else { continue };
        let (token, dash): (Token, &'static [f64]) = match message.kind {
            _ if message.is_lost => (Token::Lost, &[]),
            Kind::Ping => (Token::Ink, &[]),
            Kind::PingReq => (Token::Ink3, &[]),
            Kind::Ack => (Token::HealthyLine, &[]),
            Kind::Nack => (Token::Ink3, &[3.0, 4.0]),
        };
        let (style, label) = (Style::stroke(token, cluster.font * 0.13), Label::Beside(message.label(), token));
        cluster.messages.push(Message::of(cluster.model, arrow, cluster.now).arrow(style.dashed(dash), label));
    }
}

/// Adds the message by which each node learned a rumour, the latest round boldest, and the gossip in flight.
pub(super) fn add_rumour(cluster: &mut Cluster<'_>, subject: &Subject<'_>, rumour: &Rumour<'_>) {
    let (model, nodes) = (subject.model, &subject.model.view.nodes);
    if nodes.len() > NODES_MAX {
        return;
    }
    let (line, ink) = match rumour.state() {
        State::Alive => (Token::HealthyLine, Token::HealthyLine),
        State::Suspect => (Token::WarningLine, Token::Ink),
        State::Dead | State::Left => (Token::Lost, Token::Lost),
    };
    let (width, last_round) = (cluster.font * (5.0 / nodes.len() as f64).min(0.14), rumour.rounds());
    let (bold, thin) = (Style::stroke(line, width), Style::stroke(line, width * 0.7));
    let is_refutation = matches!(rumour.first.kind, ChangeKind::Refuted | ChangeKind::Revived);
    let is_few = !cluster.is_crowded() && rumour.receipts.len() <= LABELLED_MAX + 1;
    for (to, receipt) in &rumour.receipts {
        let Some(from) = receipt.from else { continue };
        let style = if is_few || receipt.round == last_round { bold } else { thin.opacity(0.4) };
        let text = if is_refutation && from == subject.index { "refutation" } else { "gossip" };
        let label = if is_few { Label::Beside(text.into(), ink) } else { Label::None };
        cluster.messages.push(Message::delivered(&nodes[from].node, &nodes[*to].node, style, label));
    }
    let receipt = |node| subject.receipt(index_of(model, node)?);
    let is_spreading = rumour.informed() < rumour.population;
    for arrow in in_flight(model, cluster.now).filter(|arrow| is_spreading && arrow.kind == MessageKind::Gossip) {
        let (Endpoint::Node(from), Endpoint::Node(to)) = (&arrow.from, &arrow.to) else { continue };
        if receipt(from).is_some_and(|receipt| receipt.at <= arrow.sent_at) && to != subject.name() {
            let style = thin.dashed(&[4.0, 4.0]).opacity(if receipt(to).is_some() { 0.25 } else { 1.0 });
            cluster.messages.push(Message::of(model, arrow, cluster.now).arrow(style, Label::None));
        }
    }
}
