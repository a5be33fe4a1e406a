//! The application layer packages TS003, TS004 and TS005.
