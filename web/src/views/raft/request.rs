//! Describes a client's request and its response.

use quorate_core::event::OperationKind;
use quorate_core::view::{OperationView, OutcomeView};

use crate::model::{Model, outcome};
use crate::render::draw_list::Token;
use crate::text::format;

pub(super) fn action(OperationView { operation, key, value, .. }: &OperationView) -> String {
    match (*operation, value) {
        (OperationKind::Put, Some(value)) => format!("write {key}={}", format::short(value, 24)),
        (OperationKind::Get, _) => format!("read {key}"),
        (kind, _) => format!("{} {key}", format::verb(kind)),
    }
}

pub(super) fn response(model: &Model, operation: &OperationView) -> (String, Token) {
    match &operation.outcome {
        None => ("waiting".into(), Token::Ink2),
        Some(OutcomeView::Written) => ("acknowledged".into(), Token::Ink),
        Some(OutcomeView::Failed { code, .. }) => (format!("failed, {}", code.replace('_', " ")), Token::Lost),
        Some(OutcomeView::Found(_)) => {
            let (summary, class) = outcome::summary(operation, &model.operations);
            (summary, if class == "ok" { Token::Ink } else { Token::Lost })
        }
    }
}
