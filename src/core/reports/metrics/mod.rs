//! Declares the metrics of `/metrics`, and holds their values.
//!
//! A metric is exported through its constant in [`catalog`]. The constant's type fixes the kind of
//! its values and the number of its labels, so the compiler checks both.

pub mod catalog;
mod histogram;
mod reason_counts;

use std::borrow::Borrow;
use std::marker::PhantomData;

pub use self::histogram::Histogram;
pub use self::reason_counts::ReasonCounts;
use crate::{Metric, MetricKind, Sample};

/// Declares a counter.
pub type Counter<const LABELS: usize> = Descriptor<u64, LABELS>;
/// Declares a counter of time.
pub type Seconds<const LABELS: usize> = Descriptor<clock::Duration, LABELS>;
/// Declares a gauge.
pub type Gauge<const LABELS: usize> = Descriptor<f64, LABELS>;
/// Declares a histogram of durations.
pub type Durations<const LABELS: usize> = Descriptor<Histogram, LABELS>;

/// The value of a metric for one set of labels.
pub trait Value {
    /// The Prometheus type of a metric with such values.
    const KIND: MetricKind;

    /// Returns the samples of this value, each with `labels`.
    fn to_samples(&self, labels: Vec<(&'static str, String)>) -> Vec<Sample>;
}

impl Value for u64 {
    const KIND: MetricKind = MetricKind::Counter;

    fn to_samples(&self, labels: Vec<(&'static str, String)>) -> Vec<Sample> {
        vec![(labels, number(*self))]
    }
}

impl Value for clock::Duration {
    const KIND: MetricKind = MetricKind::Counter;

    fn to_samples(&self, labels: Vec<(&'static str, String)>) -> Vec<Sample> {
        vec![(labels, self.as_secs_f64())]
    }
}

impl Value for f64 {
    const KIND: MetricKind = MetricKind::Gauge;

    fn to_samples(&self, labels: Vec<(&'static str, String)>) -> Vec<Sample> {
        vec![(labels, *self)]
    }
}

impl Value for Histogram {
    const KIND: MetricKind = MetricKind::Histogram;

    fn to_samples(&self, labels: Vec<(&'static str, String)>) -> Vec<Sample> {
        self.samples(&labels)
    }
}

/// The declaration of one metric. Only [`catalog`] can make one.
#[derive(Debug)]
pub struct Descriptor<V, const LABELS: usize> {
    name: &'static str,
    labels: [&'static str; LABELS],
    help: &'static str,
    value: PhantomData<fn(&V)>,
}

impl<V: Value, const LABELS: usize> Descriptor<V, LABELS> {
    const fn new(name: &'static str, labels: [&'static str; LABELS], help: &'static str) -> Self {
        Self { name, labels, help, value: PhantomData }
    }

    /// Returns whether `metric` was exported through this declaration.
    pub fn describes(&self, metric: &Metric) -> bool {
        metric.name == self.name
    }

    /// Returns the metric with the given values, each behind the values of its labels.
    pub fn export(
        &self,
        values: impl IntoIterator<Item = ([String; LABELS], impl Borrow<V>)>,
    ) -> Metric {
        let samples = values.into_iter().flat_map(|(labels, value)| {
            V::to_samples(value.borrow(), self.labels.into_iter().zip(labels).collect())
        });
        Metric { name: self.name, help: self.help, kind: V::KIND, samples: samples.collect() }
    }
}

impl<V: Value> Descriptor<V, 0> {
    /// Returns the metric with its only value.
    pub fn single(&self, value: impl Borrow<V>) -> Metric {
        self.export([([], value)])
    }
}

/// Converts an integer count to `f64`, the type of all metric values. Integers above 2^53 may lose
/// precision in the conversion.
#[expect(clippy::cast_precision_loss, reason = "2^53 of anything are enough")]
pub fn number(count: impl TryInto<u64>) -> f64 {
    let count: u64 = count.try_into().unwrap_or(u64::MAX);
    count as f64
}
