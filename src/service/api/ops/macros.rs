//! Generates `Operation` and `Outcome` from the lists in `mod.rs`.

/// Defines `Operation` with one variant for each listed `Endpoint`, and delegates to the endpoints.
macro_rules! operations {
    ($($($module:ident)::+: $($name:ident),+;)+) => {
        $(pub use self::$($module)::+::{$($name),+};)+

        /// Any operation of the API. An operation can refer to an object by ID or by name. A lookup
        /// by name fails if the caller can see several objects with that name. EUIs can contain
        /// dashes, colons or spaces, and letters in upper or lower case.
        #[derive(Clone)]
        pub enum Operation {
            $($(
                #[doc = concat!("See [`", stringify!($name), "`].")]
                $name($name),
            )+)+
            /// Serve a read-only operation from this node's local state, even if that state is
            /// stale. The HTTP server falls back to this operation when there is no quorum, and
            /// flags the response as possibly stale. See also [`Self::changed_queue`].
            Locally(Box<Self>),
            /// Let a tenant, an application or a device profile take a name that another one has,
            /// as ChirpStack does.
            AllowingEqualName(Box<Self>),
        }

        $($(impl From<$name> for Operation {
            fn from(operation: $name) -> Self {
                Self::$name(operation)
            }
        })+)+

        impl core::fmt::Debug for Operation {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                match self {
                    $($(Self::$name(operation) => operation.fmt(f),)+)+
                    Self::Locally(operation) => f.debug_tuple("Locally").field(operation).finish(),
                    Self::AllowingEqualName(operation) => operation.fmt(f),
                }
            }
        }

        impl Operation {
            /// Returns what the operation needs from the cluster.
            pub fn kind(&self) -> Kind {
                match self {
                    $($(Self::$name(operation) => operation.kind(),)+)+
                    Self::Locally(_) => Kind::Local,
                    Self::AllowingEqualName(operation) => operation.kind(),
                }
            }

            /// Returns [`Endpoint::NAME`] and [`Endpoint::CHANGES`].
            pub fn name_and_changes(&self) -> (&'static str, bool) {
                match self {
                    $($(Self::$name(_) => ($name::NAME, $name::CHANGES),)+)+
                    Self::Locally(inner) | Self::AllowingEqualName(inner) => {
                        inner.name_and_changes()
                    }
                }
            }

            /// Returns who may call the operation.
            pub fn access(&self) -> Access {
                match self {
                    $($(Self::$name(_) => $name::ACCESS,)+)+
                    Self::Locally(inner) | Self::AllowingEqualName(inner) => inner.access(),
                }
            }

            /// If this call is a long poll, returns the response to send when nothing happens in
            /// time.
            pub fn timeout_response(&self) -> Option<serde_json::Value> {
                match self {
                    $($(Self::$name(operation) => operation.timeout_response(),)+)+
                    Self::Locally(operation) => operation.timeout_response(),
                    Self::AllowingEqualName(_) => None,
                }
            }

            /// Runs the handler. The context is boxed, because an unoptimised build gives each arm
            /// its own copy on the stack.
            pub(crate) fn handle(
                self,
                mut cx: Box<RequestContext>,
            ) -> BoxFuture<'static, CallResult> {
                match self {
                    $($(Self::$name(operation) => boxed(cx, operation),)+)+
                    Self::Locally(operation) => operation.handle(cx),
                    Self::AllowingEqualName(operation) => {
                        cx.allows_equal_name = true;
                        operation.handle(cx)
                    }
                }
            }
        }

        /// Returns the HTTP routes of all operations.
        pub fn routes() -> Vec<Route> {
            let all = [$($($name::routes(),)+)+];
            all.into_iter().flatten().collect()
        }
    };
}

/// Defines `Outcome` with one variant for each listed response type.
macro_rules! outcomes {
    (
        inline { $($(#[$attribute:meta])* $name:ident($type:ty),)+ }
        boxed { $($boxed_name:ident($boxed_type:ty),)+ }
    ) => {
        /// The response to any operation. It is serialized as the JSON of the value that it holds.
        #[derive(Clone, Debug, serde::Serialize)]
        #[serde(untagged)]
        pub enum Outcome {
            $(
                #[doc = concat!("A response of type `", stringify!($type), "`.")]
                $(#[$attribute])*
                $name($type),
            )+
            $(
                #[doc = concat!("A response of type `", stringify!($boxed_type), "`.")]
                $boxed_name(Box<$boxed_type>),
            )+
        }

        $(impl From<$type> for Outcome {
            fn from(response: $type) -> Self {
                Self::$name(response)
            }
        })+

        $(impl From<$boxed_type> for Outcome {
            fn from(response: $boxed_type) -> Self {
                Self::$boxed_name(Box::new(response))
            }
        })+
    };
}

pub(super) use {operations, outcomes};
