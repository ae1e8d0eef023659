//! The Metrics view: charts of the time series in `model::metrics`, and of read freshness.

mod chart;
pub(crate) mod freshness;
pub(crate) mod pane;
