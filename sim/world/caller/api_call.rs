//! Converts test operations into API calls, and converts API responses into the checker's
//! format.
//!
//! To check linearizability, the simulator needs to know whether each API call took effect. The
//! errors `NotFound`, `AlreadyExists` and `Conflict` reveal something about the object's state. For
//! example, `NotFound` is correct only if the object did not exist, and the checker verifies this.
//! Some errors guarantee that the call changed nothing. These errors report a missing quorum, a
//! full disk, an exceeded limit, or a node that is still booting.
//!
//! If a call fails with `UnknownOutcome`, the operation might still have taken effect. The error
//! `Stopping` is treated the same way as `UnknownOutcome`. No other error should ever occur for a
//! valid API call. The simulator reports any other error as a violation (the variant
//! `Refusal::Odd`).

use api::CallResult;
use api::wire::{Application, Device, Gateway, QueueItem, Tags};
use api::{ApiError, Operation, Outcome, Unavailable, ops};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::{DevEui, GatewayEui};
use store::Id;

use super::OBJECTS_NAME;
use crate::linearizability::{
    ApiRequest, ApiResponse, Item, QueueInput, QueueOutput, RegisterInput, RegisterOutput,
};
use crate::rng::Seed;
use crate::world::operator::TENANT;

/// FPort of the downlinks that the simulated API clients queue.
const F_PORT: u32 = 10;
/// The name of a tag that the simulated API clients set on every device, gateway or application
/// that they create or update. A client always writes the same string to an object's `value` tag
/// and to its `description` field. A mismatch between the two values therefore means that the
/// server applied only part of a write.
const TAG: &str = "value";

/// A device, gateway, application or downlink queue that the simulated API clients read and change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TestObject {
    Device(DevEui),
    Gateway(GatewayEui),
    /// An application. Clients refer to an application by name, because its ID is not known until
    /// the server has created it.
    Application(String),
    /// A device's downlink queue. The simulator never deletes the device.
    Queue(DevEui),
}

/// Classifies API errors. Some errors mean that the call definitely failed. After other errors, the
/// client cannot tell whether the call took effect.
enum Refusal {
    Unknown,
    NotDone,
    NotFound,
    AlreadyExists,
    Conflict,
    Odd,
}

impl Refusal {
    fn of(error: &ApiError) -> Self {
        match error {
            ApiError::UnknownOutcome | ApiError::Unavailable(Unavailable::Stopping) => {
                Self::Unknown
            }
            ApiError::Unavailable(
                Unavailable::NoQuorum
                | Unavailable::NoQuorumOfTwo
                | Unavailable::DiskFull
                | Unavailable::Starting
                | Unavailable::History
                | Unavailable::Copied
                | Unavailable::Bootstrapping
                | Unavailable::CatchingUp,
            )
            | ApiError::ResourceExhausted(_)
            | ApiError::Throttled(..) => Self::NotDone,
            ApiError::NotFound(_) => Self::NotFound,
            ApiError::AlreadyExists(_) => Self::AlreadyExists,
            ApiError::Conflict(_) => Self::Conflict,
            ApiError::InvalidArgument { .. }
            | ApiError::Unauthenticated(_)
            | ApiError::PermissionDenied(_)
            | ApiError::Unimplemented(_) => Self::Odd,
        }
    }
}

impl TestObject {
    pub(super) fn is_queue(&self) -> bool {
        matches!(self, Self::Queue(_))
    }

    /// Returns the key under which the linearizability checker tracks this object, such as
    /// `device <EUI>`.
    pub(super) fn key(&self) -> String {
        match self {
            Self::Device(id) => format!("device {id}"),
            Self::Gateway(id) => format!("gateway {id}"),
            Self::Application(name) => format!("application {name}"),
            Self::Queue(id) => format!("queue of {id}"),
        }
    }

    /// Returns the API call that creates this test object during setup, or `None` if the object
    /// needs no setup.
    pub(super) fn creation(&self) -> Option<Operation> {
        let Self::Queue(id) = self else { return None };
        Some(ops::CreateDevice(device(*id, "a silent device")).into())
    }

    /// Converts a test operation (`request`) into an API request for this object.
    pub(super) fn operation(&self, request: &ApiRequest) -> Operation {
        use RegisterInput as I;
        match (self, request) {
            (Self::Queue(id), ApiRequest::Queue(input)) => queue_operation(*id, input),
            (Self::Device(id), ApiRequest::Register(input)) => match input {
                I::Create(value) => ops::CreateDevice(device(*id, value)).into(),
                I::Update(value) => ops::UpdateDevice(device(*id, value), None).into(),
                I::Delete => ops::DeleteDevice(id.to_string()).into(),
                I::Get => ops::GetDevice(id.to_string()).into(),
            },
            (Self::Gateway(id), ApiRequest::Register(input)) => match input {
                I::Create(value) => ops::CreateGateway(gateway(*id, value)).into(),
                I::Update(value) => ops::UpdateGateway(gateway(*id, value), None).into(),
                I::Delete => ops::DeleteGateway(id.to_string()).into(),
                I::Get => ops::GetGateway(id.to_string()).into(),
            },
            (Self::Application(name), ApiRequest::Register(input)) => match input {
                I::Create(value) => ops::CreateApplication(application(name, value)).into(),
                I::Update(value) => ops::UpdateApplication(application(name, value), None).into(),
                I::Delete => ops::DeleteApplication(name.clone()).into(),
                I::Get => ops::GetApplication(name.clone()).into(),
            },
            (Self::Device(_) | Self::Gateway(_) | Self::Application(_), ApiRequest::Queue(_))
            | (Self::Queue(_), ApiRequest::Register(_)) => {
                panic!("{self:?} cannot be asked this: {request:?}")
            }
        }
    }
}

/// Converts an API response into the checker's format. Returns `None` if the client cannot
/// tell from the response whether the call took effect.
pub(super) fn response(request: &ApiRequest, reply: CallResult) -> Option<ApiResponse> {
    match request {
        ApiRequest::Register(input) => register_response(input, reply).map(ApiResponse::Register),
        ApiRequest::Queue(input) => queue_response(input, reply).map(ApiResponse::Queue),
    }
}

/// Returns the `NotDone` result, which tells the linearizability checker that an API call was not
/// executed.
pub(super) fn not_done(request: &ApiRequest) -> ApiResponse {
    match request {
        ApiRequest::Register(_) => ApiResponse::Register(RegisterOutput::NotDone),
        ApiRequest::Queue(_) => ApiResponse::Queue(QueueOutput::NotDone),
    }
}

fn tags(value: &str) -> Tags {
    Tags::from([(TAG.to_owned(), value.to_owned())])
}

fn device(id: DevEui, value: &str) -> Device {
    Device {
        dev_eui: id.to_string(),
        name: value.to_owned(),
        description: value.to_owned(),
        application_id: OBJECTS_NAME.to_owned(),
        device_profile_id: OBJECTS_NAME.to_owned(),
        tags: tags(value),
        ..Device::default()
    }
}

fn gateway(id: GatewayEui, value: &str) -> Gateway {
    Gateway {
        gateway_id: id.to_string(),
        name: value.to_owned(),
        description: value.to_owned(),
        tenant_id: TENANT.to_owned(),
        tags: tags(value),
        ..Gateway::default()
    }
}

fn application(name: &str, value: &str) -> Application {
    Application {
        // The API also accepts the name of an application as its identifier. When the API creates
        // an application, it ignores the field `id`.
        id: name.to_owned(),
        name: name.to_owned(),
        description: value.to_owned(),
        tenant_id: TENANT.to_owned(),
        thresholds: None,
        tags: tags(value),
    }
}

fn queue_operation(id: DevEui, input: &QueueInput) -> Operation {
    let device = id.to_string();
    match input {
        QueueInput::Enqueue(name) => {
            let item = QueueItem {
                id: item_id(name),
                dev_eui: device,
                f_port: F_PORT,
                data: STANDARD.encode(name),
                ..QueueItem::default()
            };
            ops::Enqueue { item, flush: false }.into()
        }
        QueueInput::Flush => ops::FlushQueue(device).into(),
        QueueInput::Cancel(name) => ops::CancelItem { device, item: item_id(name) }.into(),
        QueueInput::List => ops::GetQueue { device, count_only: false }.into(),
    }
}

/// Returns the identifier of the queue item with this name. The identifier is computed from the
/// name, so it is the same in every run.
fn item_id(name: &str) -> String {
    let mut id = [0; 16];
    id.copy_from_slice(&Seed(0).bytes(name)[..16]);
    Id::from_random(id).to_string()
}

/// Returns the string that a client wrote to a device, gateway or application. Each create or
/// update request writes the same string to several fields of the object. If those fields differ in
/// a response, the server applied only part of a write. The function then returns a dummy string
/// that starts with `torn:`. The linearizability checker reports a `torn:` string as a violation,
/// because a read has returned a value that no client wrote.
fn value_of(parts: &[&str], tags: &Tags) -> RegisterOutput {
    let tag = tags.get(TAG).map_or("", String::as_str);
    if parts.iter().all(|part| *part == tag) {
        return RegisterOutput::Value(tag.to_owned());
    }
    RegisterOutput::Value(format!("torn: {parts:?} {tags:?}"))
}

fn register_response(input: &RegisterInput, reply: CallResult) -> Option<RegisterOutput> {
    use RegisterOutput as O;
    let outcome = match reply {
        Ok(outcome) => outcome,
        Err(error) => {
            return match Refusal::of(&error) {
                Refusal::Unknown => None,
                Refusal::NotDone => Some(O::NotDone),
                Refusal::NotFound => Some(O::NotFound),
                Refusal::AlreadyExists => Some(O::AlreadyExists),
                Refusal::Conflict | Refusal::Odd => Some(O::Odd(error.to_string())),
            };
        }
    };
    let reads = *input == RegisterInput::Get;
    if let (false, Outcome::Empty(_) | Outcome::Created(_)) = (reads, &outcome) {
        return Some(O::Done);
    }
    if let (true, Outcome::Device(one)) = (reads, &outcome) {
        return Some(value_of(&[&one.device.name, &one.device.description], &one.device.tags));
    }
    if let (true, Outcome::Gateway(one)) = (reads, &outcome) {
        return Some(value_of(&[&one.gateway.name, &one.gateway.description], &one.gateway.tags));
    }
    if let (true, Outcome::Application(one)) = (reads, &outcome) {
        return Some(value_of(&[&one.application.description], &one.application.tags));
    }
    Some(O::Odd(format!("{outcome:?}")))
}

fn queue_response(input: &QueueInput, reply: CallResult) -> Option<QueueOutput> {
    use QueueOutput as O;
    let outcome = match reply {
        Ok(outcome) => outcome,
        Err(error) => {
            return match Refusal::of(&error) {
                Refusal::Unknown => None,
                Refusal::NotDone => Some(O::NotDone),
                Refusal::NotFound => Some(O::NotFound),
                Refusal::Conflict => Some(O::AlreadyHandedOut),
                Refusal::AlreadyExists | Refusal::Odd => Some(O::Odd(error.to_string())),
            };
        }
    };
    let reads = *input == QueueInput::List;
    if let (false, Outcome::Empty(_) | Outcome::Enqueued(_)) = (reads, &outcome) {
        return Some(O::Done);
    }
    if let (true, Outcome::Queue(queue)) = (reads, &outcome)
        && queue.total_count as usize == queue.result.len()
    {
        return Some(O::Items(queue.result.iter().map(item).collect()));
    }
    Some(O::Odd(format!("{outcome:?}")))
}

/// Converts a downlink queue item from the API's format into the checker's format. The
/// checker identifies a queue item by its payload text. The simulated clients compute each
/// queue item's ID from its payload. If the API returns an item whose ID does not match its
/// payload, the item is corrupt. The function gives a corrupt item a dummy name that starts with
/// `torn:`. The linearizability check then fails, because the API appears to have returned an item
/// that no client ever queued.
fn item(item: &QueueItem) -> Item {
    let name = STANDARD.decode(&item.data).ok().and_then(|data| String::from_utf8(data).ok());
    let name = name.filter(|name| item_id(name) == item.id);
    let name = name.unwrap_or_else(|| format!("torn: {} {}", item.id, item.data));
    Item { name, pending: item.is_pending }
}

#[cfg(test)]
mod tests {
    use api::wire::{ApplicationDetails, Created, DeviceDetails, Empty, QueueItems};

    use super::*;

    fn response_to(input: &RegisterInput, reply: CallResult) -> Option<RegisterOutput> {
        register_response(input, reply)
    }

    #[test]
    fn errors_are_answers_only_where_they_say_what_became_of_the_call() {
        use RegisterOutput as O;
        let text = || "x".to_owned();
        let odd = |error: &ApiError| Some(O::Odd(error.to_string()));
        let invalid = ApiError::invalid("name", "x");
        let conflict = ApiError::Conflict(text());
        let cases = [
            (ApiError::UnknownOutcome, None),
            (ApiError::Unavailable(Unavailable::Stopping), None),
            (ApiError::Unavailable(Unavailable::NoQuorum), Some(O::NotDone)),
            (ApiError::Unavailable(Unavailable::DiskFull), Some(O::NotDone)),
            (ApiError::Unavailable(Unavailable::Starting), Some(O::NotDone)),
            (ApiError::ResourceExhausted(text()), Some(O::NotDone)),
            (ApiError::NotFound(text()), Some(O::NotFound)),
            (ApiError::AlreadyExists(text()), Some(O::AlreadyExists)),
            (conflict.clone(), odd(&conflict)),
            (invalid.clone(), odd(&invalid)),
        ];
        for (error, response) in cases {
            assert_eq!(response_to(&RegisterInput::Delete, Err(error)), response);
        }
        let cancel = QueueInput::Cancel(text());
        assert_eq!(queue_response(&cancel, Err(conflict)), Some(QueueOutput::AlreadyHandedOut));
        let missing = ApiError::NotFound(text());
        assert_eq!(queue_response(&cancel, Err(missing)), Some(QueueOutput::NotFound));
        let unknown = queue_response(&cancel, Err(ApiError::UnknownOutcome));
        assert_eq!(unknown, None);
    }

    #[test]
    fn a_value_is_read_as_it_was_written_and_a_torn_one_is_nobodys() {
        let written = device(DevEui::default(), "a");
        let read = |device: Device| {
            let details = DeviceDetails { device, ..DeviceDetails::default() };
            response_to(&RegisterInput::Get, Ok(Outcome::Device(Box::new(details))))
        };
        assert_eq!(read(written.clone()), Some(RegisterOutput::Value("a".to_owned())));
        let torn = Device { description: "b".to_owned(), ..written };
        let Some(RegisterOutput::Value(value)) = read(torn) else { panic!() };
        assert!(value.starts_with("torn"), "{value}");
        let details = ApplicationDetails {
            application: application("shelf 1", "a"),
            ..ApplicationDetails::default()
        };
        let read = response_to(&RegisterInput::Get, Ok(Outcome::Application(details)));
        assert_eq!(read, Some(RegisterOutput::Value("a".to_owned())));
        let done = response_to(&RegisterInput::Delete, Ok(Outcome::Empty(Empty {})));
        assert_eq!(done, Some(RegisterOutput::Done));
        let other = response_to(&RegisterInput::Get, Ok(Outcome::Created(Created::default())));
        assert!(matches!(other, Some(RegisterOutput::Odd(_))), "{other:?}");
    }

    #[test]
    fn items_are_read_as_they_were_queued() {
        let input = QueueInput::Enqueue("a".to_owned());
        let Operation::Enqueue(ops::Enqueue { item, .. }) =
            queue_operation(DevEui::default(), &input)
        else {
            panic!()
        };
        let other = QueueItem { id: item_id("b"), is_pending: true, ..item.clone() };
        let result = vec![item, other];
        let listed = Outcome::Queue(QueueItems { total_count: 2, result });
        let read = queue_response(&QueueInput::List, Ok(listed));
        let Some(QueueOutput::Items(items)) = read else { panic!("{read:?}") };
        assert_eq!(items[0], Item { name: "a".to_owned(), pending: false });
        assert!(items[1].name.starts_with("torn") && items[1].pending, "{items:?}");
        let short = Outcome::Queue(QueueItems { total_count: 2, result: Vec::new() });
        let read = queue_response(&QueueInput::List, Ok(short));
        assert!(matches!(read, Some(QueueOutput::Odd(_))), "{read:?}");
    }
}
