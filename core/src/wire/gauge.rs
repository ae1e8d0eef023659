//! Computes the cluster version needed to decode a value, by serialising it and checking its enum variants. Only enums
//! are ever extended.

use core::fmt::Display;

use serde::ser::{
    Error, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

use crate::cluster_version::ClusterVersion;

/// The enums of messages and rows that have grown since [`ClusterVersion::OLDEST`]: the previous number of variants, and
/// the cluster version that added more.
const GROWN: &[(&str, u32, ClusterVersion)] = &[
    ("ShardMessage", 17, ClusterVersion::KEPT_WRITES),
    ("NodeMessage", 11, ClusterVersion::OWN_MESSAGES),
    ("ListMessage", 2, ClusterVersion::OWN_MESSAGES),
    ("RequestError", 18, ClusterVersion::KEPT_WRITES),
    ("Reply", 3, ClusterVersion::FAILED_QUERIES),
    ("Edit", 5, ClusterVersion::WHOLE_KEYS),
    ("Content", 7, ClusterVersion::KEPT_WRITES),
    ("Scope", 3, ClusterVersion::KEPT_WRITES),
    ("StrongMessage", 18, ClusterVersion::KEPT_WRITES),
    ("StrongQuery", 9, ClusterVersion::CATALOG),
    ("ResponsePayload", 7, ClusterVersion::CATALOG),
    ("Compare", 4, ClusterVersion::NUMERIC_CONDITIONS),
    ("StrongError", 10, ClusterVersion::KEPT_WRITES),
];

/// Returns the lowest cluster version that can decode a value.
pub fn required_version(value: &impl Serialize) -> ClusterVersion {
    let mut gauge = Gauge(ClusterVersion::OLDEST);
    value.serialize(&mut gauge).expect("messages and rows are serialisable");
    gauge.0
}

/// A serializer that tracks the highest cluster version needed so far.
struct Gauge(ClusterVersion);

impl Gauge {
    fn visit_variant(&mut self, name: &str, variant: u32) {
        let added = GROWN.iter().filter(|(grown, before, _)| *grown == name && variant >= *before);
        self.0 = added.map(|(_, _, cluster_version)| *cluster_version).fold(self.0, ClusterVersion::max);
    }
}

/// The error for a value that cannot be serialised.
#[derive(Debug, thiserror::Error)]
#[error("the value cannot be serialised")]
pub(crate) struct NoForm;

impl Error for NoForm {
    fn custom<T: Display>(_: T) -> Self {
        Self
    }
}

/// Implements the methods for primitives, which need no particular cluster version.
macro_rules! plain {
    ($($name:ident: $type:ty),* $(,)?) => {
        $(fn $name(self, _: $type) -> Result<(), NoForm> {
            Ok(())
        })*
    };
}

impl Serializer for &mut Gauge {
    type Ok = ();
    type Error = NoForm;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    plain! {
        serialize_bool: bool, serialize_char: char, serialize_str: &str, serialize_bytes: &[u8],
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128,
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128,
        serialize_f32: f32, serialize_f64: f64, serialize_unit_struct: &'static str,
    }

    fn serialize_none(self) -> Result<(), NoForm> {
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), NoForm> {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<(), NoForm> {
        Ok(())
    }

    fn serialize_unit_variant(self, name: &'static str, index: u32, _: &'static str) -> Result<(), NoForm> {
        self.visit_variant(name, index);
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<(), NoForm> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        _: &'static str,
        value: &T,
    ) -> Result<(), NoForm> {
        self.visit_variant(name, index);
        value.serialize(self)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self, NoForm> {
        Ok(self)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, NoForm> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self, NoForm> {
        Ok(self)
    }

    fn serialize_tuple_variant(
        self,
        name: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, NoForm> {
        self.visit_variant(name, index);
        Ok(self)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, NoForm> {
        Ok(self)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self, NoForm> {
        Ok(self)
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, NoForm> {
        self.visit_variant(name, index);
        Ok(self)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Implements the compound serializers, which visit each element.
macro_rules! parts {
    ($($of:ident: $name:ident),* $(,)?) => {
        $(impl $of for &mut Gauge {
            type Ok = ();
            type Error = NoForm;

            fn $name<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), NoForm> {
                value.serialize(&mut **self)
            }

            fn end(self) -> Result<(), NoForm> {
                Ok(())
            }
        })*
    };
}

parts! {
    SerializeSeq: serialize_element, SerializeTuple: serialize_element, SerializeTupleStruct: serialize_field,
    SerializeTupleVariant: serialize_field,
}

/// Implements the compound serializers with named fields.
macro_rules! fields {
    ($($of:ident),*) => {
        $(impl $of for &mut Gauge {
            type Ok = ();
            type Error = NoForm;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, _: &'static str, value: &T) -> Result<(), NoForm> {
                value.serialize(&mut **self)
            }

            fn end(self) -> Result<(), NoForm> {
                Ok(())
            }
        })*
    };
}

fields!(SerializeStruct, SerializeStructVariant);

impl SerializeMap for &mut Gauge {
    type Ok = ();
    type Error = NoForm;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), NoForm> {
        key.serialize(&mut **self)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), NoForm> {
        value.serialize(&mut **self)
    }

    fn end(self) -> Result<(), NoForm> {
        Ok(())
    }
}
