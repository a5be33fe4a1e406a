//! A text in the replicated state, which is either a code or somebody's words.
//!
//! What `apply` has to say is stored as a [`Notice`], and is worded when it is read. Rewording it
//! therefore changes no state. Words are stored only if a proposer has brought them, or if the
//! cluster lacks [`Feature::Codes`].

use core::fmt;

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::{Feature, Notice, State};

/// A text for people. Its default is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Text {
    /// It is stored as a CBOR string.
    Words(String),
    /// It is stored as a CBOR array.
    Code(Notice),
}

impl Text {
    /// Returns whether it says nothing.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Words(words) if words.is_empty())
    }

    /// Replaces a code by its words, which every release can read.
    pub fn spell_out(&mut self) {
        if let Self::Code(notice) = self {
            *self = Self::Words(notice.to_string());
        }
    }

    /// Gives it the form in which a cluster at `level` stores it.
    pub(crate) fn keep_to_level(&mut self, level: u32) {
        match self {
            Self::Code(notice) if Feature::Codes.is_in(level) => notice.drop_words(),
            Self::Code(_) | Self::Words(_) => self.spell_out(),
        }
    }
}

impl State {
    /// Returns `text` in the form in which this cluster stores it.
    pub(crate) fn stored_text(&self, text: impl Into<Text>) -> Text {
        let mut text = text.into();
        text.keep_to_level(self.feature_level());
        text
    }
}

impl Default for Text {
    fn default() -> Self {
        Self::Words(String::new())
    }
}

impl From<Notice> for Text {
    fn from(notice: Notice) -> Self {
        Self::Code(notice)
    }
}

impl From<&str> for Text {
    fn from(words: &str) -> Self {
        Self::Words(words.to_owned())
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Words(words) => f.write_str(words),
            Self::Code(notice) => notice.fmt(f),
        }
    }
}

impl<C> Encode<C> for Text {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        match self {
            Self::Words(words) => words.encode(encoder, context),
            Self::Code(notice) => notice.encode(encoder, context),
        }
    }
}

impl<'b, C> Decode<'b, C> for Text {
    fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        match decoder.datatype()? == Type::String {
            true => decoder.decode_with(context).map(Self::Words),
            false => decoder.decode_with(context).map(Self::Code),
        }
    }
}
