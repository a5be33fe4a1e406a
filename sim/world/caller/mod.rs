//! Simulates API clients that read and change the same few objects at the same time.
//! [`crate::linearizability`] checks whether the API's responses are linearizable.
//!
//! The clients use their own test devices, gateways, applications and downlink queues. Nothing else
//! in the simulation touches these test objects. The test objects exist only as database records:
//! the devices and gateways have no radio traffic, and the applications are empty. A client waits
//! for a random time, and then asks a random node to perform a random operation on a random test
//! object. The simulated network delays each request and each response by a random amount, and
//! occasionally loses a response. Each client has its own random number generator.
//!
//! The type [`TestObjects`] lists the test devices, gateways, applications and queues that all API
//! clients operate on. [`Caller::run`] runs one client. [`api_of`] returns a function that calls
//! the API of one node.

mod api_call;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::future::Future;
use std::ops::Range;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::CallResult;
use api::wire::{Application, DeviceProfile};
use api::{Credentials, Operation, ops};
use api_call::TestObject;
use lorawan::{DevEui, GatewayEui};
use openraft_rt::AsyncRuntime;

use crate::clocks::virtual_now;
use crate::handle::NodeHandle;
use crate::linearizability::{ApiRequest, CallEvent, CallId, QueueInput, RegisterInput};
use crate::rng::{Rng, Seed};
use crate::runtime::{Runtime, locked, sleep_virtual};

/// How long a client waits for the response to an API call.
const PATIENCE: Duration = Duration::from_secs(3);
/// Each API request and each response is delayed by a random time in this range.
const TRANSIT: Range<Duration> = Duration::ZERO..Duration::from_millis(4);
/// Fraction of API responses that are lost on the way to the client.
const LOST: f64 = 0.01;
/// A client that wants to cancel a downlink chooses among the most recently queued ones. This
/// constant is the maximum number of candidates.
const RECENT_MAX: usize = 8;
/// Name of the application and of the device profile that the test devices use.
const OBJECTS_NAME: &str = "shelf";
/// The EUI prefix 5E1F, which is reserved for the API clients' test devices and test gateways.
const EUI: u64 = 0x5E1F_0000_0000_0000;

/// An API call whose response is pending.
pub(crate) type Calling = Pin<Box<dyn Future<Output = CallResult> + Send>>;
/// A function that calls the API of a node. The function returns `None` while the node is not
/// running.
pub(crate) type ApiHandle = Arc<dyn Fn(Operation) -> Option<Calling> + Send + Sync>;

/// Returns a function that calls a node's API. The calls authenticate as `Credentials::Local`.
///
/// * `running`: a closure that looks up the node's handle. The closure returns `None` if the node
///   is not running.
pub(crate) fn api_of(
    running: impl Fn() -> Option<NodeHandle> + Send + Sync + 'static,
) -> ApiHandle {
    Arc::new(move |operation| {
        let node = running()?;
        Some(Box::pin(async move { node.call(Credentials::Local, operation).await }))
    })
}

/// Returns a function that calls the API of the first running node.
pub(crate) fn any_of(apis: Vec<ApiHandle>) -> ApiHandle {
    Arc::new(move |operation| apis.iter().find_map(|api| api(operation.clone())))
}

/// How many test objects of each kind the API clients work on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    /// Number of devices that the clients create, change and delete.
    pub devices: u8,
    /// Number of gateways that the clients create, change and delete.
    pub gateways: u8,
    /// Number of applications that the clients create, change and delete.
    pub applications: u8,
    /// Number of downlink queues on which the clients perform operations. Each queue belongs to a
    /// device that is never deleted.
    pub queues: u8,
}

/// The downlinks that were most recently queued for one device, each identified by its unique
/// payload text.
#[derive(Debug)]
struct Recent(Mutex<VecDeque<String>>);

/// The test objects that the simulated API clients read and change. They are devices, gateways,
/// applications and downlink queues. Clones share the same list.
#[derive(Clone, Debug)]
pub(crate) struct TestObjects {
    objects: Arc<[(TestObject, Recent)]>,
}

impl TestObjects {
    /// Creates a list of test objects.
    ///
    /// * `sizes`: how many devices, gateways, applications and downlink queues to list. At least
    ///   one of the four counts must be nonzero.
    pub(crate) fn new(sizes: Sizes) -> Self {
        let eui = |kind: u64, number: u8| (EUI | kind << 16 | u64::from(number)).to_be_bytes();
        let device = |number| TestObject::Device(DevEui::from_be_bytes(eui(1, number)));
        let gateway = |number| TestObject::Gateway(GatewayEui::from_be_bytes(eui(2, number)));
        let application = |number| TestObject::Application(format!("{OBJECTS_NAME} {number}"));
        let queue = |number| TestObject::Queue(DevEui::from_be_bytes(eui(3, number)));
        let all = (0..sizes.devices).map(device);
        let all = all.chain((0..sizes.gateways).map(gateway));
        let all = all.chain((0..sizes.applications).map(application));
        let all = all.chain((0..sizes.queues).map(queue));
        let objects: Arc<[_]> = all.map(|object| (object, Recent(Mutex::default()))).collect();
        assert!(!objects.is_empty(), "a shelf needs something to ask about");
        Self { objects }
    }

    /// Registers the test objects that must exist before the first call.
    ///
    /// * Errors: the error message of a node that rejects an operation.
    pub(crate) async fn prepare(&self, api: &ApiHandle) -> Result<(), String> {
        let tenant_id = super::operator::TENANT.to_owned();
        let name = OBJECTS_NAME.to_owned();
        let application = Application { name, tenant_id, ..Application::default() };
        let Application { name, tenant_id, .. } = application.clone();
        let profile = DeviceProfile { name, tenant_id, ..DeviceProfile::default() };
        let first = Operation::from(ops::CreateApplication(application));
        let second = Operation::from(ops::CreateDeviceProfile(Box::new(profile)));
        let queues = self.objects.iter().filter_map(|(object, _)| object.creation());
        for operation in [first, second].into_iter().chain(queues) {
            let calling = api(operation).ok_or("the node is not running")?;
            calling.await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

/// The randomly chosen parameters of one API call. The parameters include the target node, the
/// operation and the network delays. All fields are generated for every call, even if some are not
/// needed. Each call therefore consumes the same amount of randomness.
struct Draw {
    pause: Duration,
    node: u64,
    object: u64,
    /// A random number from 0 to 99 that selects the operation.
    deed: u64,
    item: u64,
    there: Duration,
    back: Duration,
    lost: bool,
}

impl Draw {
    fn of(rng: &mut Rng, pause: &Range<Duration>) -> Self {
        Self {
            pause: rng.between(pause),
            node: rng.draw(),
            object: rng.draw(),
            deed: rng.below(100),
            item: rng.draw(),
            there: rng.between(&TRANSIT),
            back: rng.between(&TRANSIT),
            lost: rng.chance(LOST),
        }
    }
}

/// Converts a random number into an index below `length`, which must not be 0.
fn place(drawn: u64, length: usize) -> usize {
    usize::try_from(drawn % length as u64).expect("below a usize")
}

/// A simulated API client, which makes one call at a time.
pub(crate) struct Caller<H> {
    name: String,
    number: u32,
    calls: u32,
    pause: Range<Duration>,
    rng: Rng,
    objects: TestObjects,
    apis: Vec<ApiHandle>,
    hear: H,
}

impl<H> std::fmt::Debug for Caller<H> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Caller({}, {} calls)", self.name, self.calls)
    }
}

impl<H: FnMut(CallEvent)> Caller<H> {
    /// Creates the client with the index `number`.
    ///
    /// * `pause`: the minimum and maximum time that the client waits before each call.
    /// * `apis`: the callbacks for calling the API, one per node. Each callback sends an API call
    ///   to its node. The client first tries a random node, and then the next ones until it finds a
    ///   running node.
    /// * `hear`: a callback that receives a `CallEvent` when an API call begins and when it
    ///   ends.
    pub(crate) fn new(
        seed: Seed,
        number: u32,
        pause: Range<Duration>,
        objects: &TestObjects,
        apis: Vec<ApiHandle>,
        hear: H,
    ) -> Self {
        assert!(!apis.is_empty(), "a caller needs a node to ask");
        let name = format!("caller{}", number + 1);
        let (rng, objects) = (seed.stream(&name), objects.clone());
        Self { name, number, calls: 0, pause, rng, objects, apis, hear }
    }

    /// Makes API calls until the simulated time `end`. If a call is in flight at that deadline, the
    /// client waits for the response or the timeout before returning.
    pub(crate) async fn run(mut self, end: Duration) {
        loop {
            let draw = Draw::of(&mut self.rng, &self.pause);
            sleep_virtual(draw.pause).await;
            if virtual_now() >= end {
                return;
            }
            self.call(&draw).await;
        }
    }

    async fn call(&mut self, draw: &Draw) {
        self.calls += 1;
        let objects = Arc::clone(&self.objects.objects);
        let (object, recent) = &objects[place(draw.object, objects.len())];
        let request = self.request(object, recent, draw);
        let mut apis = self.apis.clone();
        apis.rotate_left(place(draw.node, self.apis.len()));
        let call = CallId(u64::from(self.number) << 32 | u64::from(self.calls));
        let (client, key, at) = (self.name.clone(), object.key(), virtual_now());
        let asked = request.clone();
        (self.hear)(CallEvent::Called { call, client, key, at, request: asked });
        let response = async {
            sleep_virtual(draw.there).await;
            // No node is running, so the operation was certainly not executed.
            let calling = apis.iter().find_map(|api| api(object.operation(&request)));
            let Some(calling) = calling else {
                return Some(api_call::not_done(&request));
            };
            let reply = calling.await;
            sleep_virtual(draw.back).await;
            api_call::response(&request, reply)
        };
        let response = Runtime::timeout(PATIENCE, response).await.ok().flatten();
        let response = response.filter(|_| !draw.lost);
        (self.hear)(CallEvent::Returned { call, at: virtual_now(), response });
    }

    /// Chooses what an API call does to the test object, for example read, update or delete it.
    /// Each written value is unique, because it contains the client's name and the call's sequence
    /// number.
    fn request(&self, object: &TestObject, recent: &Recent, draw: &Draw) -> ApiRequest {
        let value = format!("{}.{}", self.name, self.calls);
        if !object.is_queue() {
            return ApiRequest::Register(match draw.deed {
                0..40 => RegisterInput::Get,
                40..65 => RegisterInput::Update(value),
                65..85 => RegisterInput::Create(value),
                _ => RegisterInput::Delete,
            });
        }
        let mut recent = locked(&recent.0);
        ApiRequest::Queue(match draw.deed {
            0..35 => QueueInput::List,
            35..75 => {
                if recent.len() >= RECENT_MAX {
                    recent.pop_front();
                }
                recent.push_back(value.clone());
                QueueInput::Enqueue(value)
            }
            75..90 if recent.is_empty() => QueueInput::List,
            75..90 => QueueInput::Cancel(recent[place(draw.item, recent.len())].clone()),
            _ => QueueInput::Flush,
        })
    }
}
