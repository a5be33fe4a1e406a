//! One script in a QuickJS runtime of its own.
//!
//! The script is compiled once, as the body of a function. Each call runs that body again, and
//! `prelude.js` then deletes stray globals, so that no variable outlives its frame. `modules.js`
//! turns a module into such a body.

use std::cell::Cell;
use std::rc::Rc;

use codec::{
    Input, OBJECT_BYTES_MAX, OBJECT_DEPTH_MAX, Output, PAYLOAD_BYTES_MAX, Report, Task, shortened,
};
use rquickjs::context::EvalOptions;
use rquickjs::{
    CatchResultExt as _, CaughtError, Context, Ctx, Function, Object, Persistent, Runtime,
};
use serde::Deserialize;
use serde_json::Value;

const MEMORY_BYTES_MAX: usize = 16 << 20;
const STACK_BYTES_MAX: usize = 512 << 10;
/// QuickJS asks once in 10,000 jumps or calls whether to stop. A count, unlike a time, does not
/// fail a good script on a busy machine.
const POLLS_MAX: u32 = 200;
/// Maximum length of the prelude's answer, with warnings and console, in bytes.
const ANSWER_BYTES_MAX: usize = 256 << 10;
/// The name of the script in stack traces.
const FILE: &str = "codec.js";
/// The entry points of TS013 and ChirpStack 4, of ChirpStack 3, and of The Things Network 2.
const ENTRY_POINTS: [&str; 6] =
    ["decodeUplink", "encodeDownlink", "Decode", "Encode", "Decoder", "Encoder"];

/// What `prelude.js` answers.
#[derive(Deserialize)]
struct Answer {
    /// The name of the function that was called.
    #[serde(default)]
    entry: String,
    #[serde(default)]
    result: Value,
    #[serde(default)]
    errors: Vec<String>,
    #[serde(default)]
    warnings: Vec<String>,
    console: Vec<String>,
    thrown: Option<String>,
    #[serde(default)]
    stack: String,
}

pub(crate) struct Engine {
    // Dropped first: QuickJS aborts if a value outlives its runtime.
    call: Persistent<Function<'static>>,
    context: Context,
    runtime: Runtime,
    polls: Rc<Cell<u32>>,
    is_spent: bool,
}

impl Engine {
    /// Compiles a script. The error is the report for a job that wanted to run it.
    pub(crate) fn new(script: &str) -> Result<Self, Report> {
        let failed = |error: rquickjs::Error| Report::failed(&format!("JS error: {error}"));
        let (runtime, polls) = (Runtime::new().map_err(failed)?, Rc::new(Cell::new(0)));
        runtime.set_memory_limit(MEMORY_BYTES_MAX);
        runtime.set_max_stack_size(STACK_BYTES_MAX);
        let counted = Rc::clone(&polls);
        runtime.set_interrupt_handler(Some(Box::new(move || {
            counted.set(counted.get() + 1);
            counted.get() > POLLS_MAX
        })));
        let context = Context::full(&runtime).map_err(failed)?;
        let call = context.with(|ctx| match compile(&ctx, script).catch(&ctx) {
            Ok(call) => Ok(Persistent::save(&ctx, call)),
            Err(error) => Err(uncaught(&error, &polls)),
        });
        let last_line = u32::try_from(script.lines().count()).unwrap_or(u32::MAX);
        let call = call.map_err(|report| Report {
            // A bracket that is never closed is noticed in the lines that `compile` adds.
            line: report.line.map(|line| line.min(last_line)),
            ..report
        })?;
        Ok(Self { call, context, runtime, polls, is_spent: false })
    }

    /// Whether a run has left something behind, so that the next one needs a new engine.
    pub(crate) const fn is_spent(&self) -> bool {
        self.is_spent
    }

    pub(crate) fn run(&mut self, input: &Input) -> Report {
        if input.task == Task::Compile {
            return Ok(Output::Object(codec::Object::new())).into();
        }
        self.polls.set(0);
        let question = serde_json::to_string(input).expect("an input has only text keys");
        let answer = self.context.with(|ctx| {
            let call = self.call.clone().restore(&ctx);
            let answer = call.and_then(|call| call.call::<_, String>((question,)));
            answer.catch(&ctx).map_err(|error| uncaught(&error, &self.polls))
        });
        let report = answer.map_or_else(|report| report, |answer| read(&answer, &input.task));
        let is_full = report.result.as_ref().is_err_and(|why| why.contains("out of memory"));
        self.is_spent = is_full || self.polls.get() > POLLS_MAX || self.runtime.is_job_pending();
        report
    }
}

fn compile<'js>(ctx: &Ctx<'js>, script: &str) -> rquickjs::Result<Function<'js>> {
    let buffer: Function<'_> = ctx.eval(include_str!("buffer.js"))?;
    let prelude: Function<'_> = ctx.eval(include_str!("prelude.js"))?;
    buffer.call::<_, ()>(())?;
    let modules: Object<'_> = ctx.eval::<Function<'_>, _>(include_str!("modules.js"))?.call(())?;
    let script = script.trim_start_matches('\u{FEFF}');
    // Only a script that is no valid body is searched for `import` and `export`.
    let body = compile_body(ctx, script).or_else(|_| {
        ctx.catch();
        let as_body: Function<'_> = modules.get("asBody")?;
        compile_body(ctx, &as_body.call::<_, String>((script,))?)
    })?;
    prelude.call((body, modules.get::<_, Function<'_>>("load")?))
}

fn compile_body<'js>(ctx: &Ctx<'js>, script: &str) -> rquickjs::Result<Function<'js>> {
    let entries = ENTRY_POINTS.map(|name| format!("{name}: typeof {name} == 'function' && {name}"));
    // The script begins on the first line, so that errors have its own line numbers.
    let source = format!("(function () {{{script}\n;return {{{}}};}})", entries.join(", "));
    let mut options = EvalOptions::default();
    (options.strict, options.filename) = (false, Some(FILE.to_owned()));
    ctx.eval_with_options(source, options)
}

fn uncaught(error: &CaughtError<'_>, polls: &Cell<u32>) -> Report {
    let (text, stack) = match error {
        CaughtError::Exception(error) => {
            let name: String = error.get("name").unwrap_or_default();
            (format!("{name}: {}", error.message().unwrap_or_default()), error.stack())
        }
        // QuickJS throws null if it has no memory for an error.
        CaughtError::Value(_) => ("out of memory".to_owned(), None),
        CaughtError::Error(error) => (error.to_string(), None),
    };
    let why = match polls.get() > POLLS_MAX {
        true => format!("the script was stopped after {} loops and calls", POLLS_MAX * 10_000),
        false => text,
    };
    Report {
        line: stack.as_deref().and_then(line_of),
        ..Report::failed(&format!("JS error: {why}"))
    }
}

/// The script's innermost line in a stack trace.
fn line_of(stack: &str) -> Option<u32> {
    let (_, place) = stack.split_once(&format!("{FILE}:"))?;
    place.split(|digit: char| !digit.is_ascii_digit()).next()?.parse().ok()
}

fn read(answer: &str, task: &Task) -> Report {
    if answer.len() > ANSWER_BYTES_MAX {
        return Report::failed(&format!("the result has more than {OBJECT_BYTES_MAX} bytes"));
    }
    let Answer { entry, result, errors, warnings, console, thrown, stack } =
        match serde_json::from_str(answer) {
            Ok(answer) => answer,
            Err(error) => return Report::failed(&format!("the result is no JSON: {error}")),
        };
    let result = match (thrown, task) {
        (Some(thrown), _) => Err(format!("JS error: {thrown}")),
        _ if !errors.is_empty() => Err(format!("{entry} returned errors: {}", errors.join(", "))),
        (None, Task::Decode { .. } | Task::Compile) => object_of(&entry, result),
        (None, Task::Encode { .. }) => payload_of(&entry, &result),
    };
    let short = |texts: Vec<String>| texts.iter().map(|text| shortened(text)).collect();
    Report {
        result: result.map_err(|why| shortened(&why)),
        line: line_of(&stack),
        warnings: short(warnings),
        console: short(console),
        is_busy: false,
    }
}

fn object_of(entry: &str, data: Value) -> Result<Output, String> {
    let len = data.to_string().len();
    if len > OBJECT_BYTES_MAX {
        return Err(format!("{entry} returned {len} bytes, more than {OBJECT_BYTES_MAX}"));
    }
    if codec::depth(&data) > OBJECT_DEPTH_MAX {
        return Err(format!("{entry} returned more than {OBJECT_DEPTH_MAX} levels of nesting"));
    }
    match data {
        Value::Object(object) => Ok(Output::Object(object)),
        Value::Null => Err(format!("{entry} did not return 'data'")),
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Err(format!("{entry} returned 'data' that is not an object"))
        }
    }
}

fn payload_of(entry: &str, result: &Value) -> Result<Output, String> {
    // ChirpStack cuts off the fraction, and scripts rely on it: `[n / 256, n % 256]`.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is in range")]
    let byte =
        |value: &Value| value.as_f64().filter(|it| (0.0..256.0).contains(it)).map(|it| it as u8);
    let items = result["bytes"].as_array().ok_or(format!("{entry} did not return 'bytes'"))?;
    if items.len() > PAYLOAD_BYTES_MAX {
        let len = items.len();
        return Err(format!("{entry} returned {len} bytes, a frame carries {PAYLOAD_BYTES_MAX}"));
    }
    let bytes = items.iter().enumerate().map(|(at, value)| {
        byte(value).ok_or_else(|| format!("{entry} returned {value} in bytes[{at}], not 0 to 255"))
    });
    let f_port = Some(&result["fPort"]).filter(|port| !port.is_null()).map(|port| {
        let known = byte(port).filter(|port| (1..=223).contains(port));
        known.ok_or_else(|| format!("{entry} returned the fPort {port}, not 1 to 223"))
    });
    Ok(Output::Payload { bytes: bytes.collect::<Result<_, _>>()?, f_port: f_port.transpose()? })
}

#[cfg(test)]
mod tests;
