//! Runs tests/reader-cases.json on a `Worker`. tests/README.md explains the table.

use std::cell::RefCell;
use std::collections::BTreeMap;

use pocket_broker::client::{Transaction, WorkerBuilder};
use serde_json::{Value, json};

use crate::support::*;

#[apply(mount)]
async fn a_worker_gives_the_results_of_the_table(_: Shop) -> Result<()> {
    for case in serde_json::from_str::<Vec<Value>>(include_str!("../reader-cases.json")).unwrap() {
        for (field, actual) in run(&case).await? {
            let expected = case["rust"].get(field).or(case.get(field));
            assert_eq!(&json!(actual), expected.unwrap_or(&json!([])), "`{field}` of {}", case["name"]);
        }
    }
    Ok(())
}

async fn run(case: &Value) -> Result<[(&'static str, Vec<String>); 3]> {
    let Shop { client, clock, errors, .. } = Shop::open().await;
    let jobs = client.queue::<String>("jobs").await?;
    let messages = case["messages"].as_str().unwrap();
    for name in messages.split(' ') {
        let (enqueue, key) = (jobs.enqueue(&name.into()), name.chars().next().unwrap());
        if key == 'u' { enqueue.unordered() } else { enqueue.key(key) }.await?;
    }
    for key in 0..case["more"].as_u64().unwrap_or(0) {
        let enqueue = jobs.enqueue(&"more".into());
        if messages.starts_with('u') { enqueue.unordered() } else { enqueue.key(key) }.await?;
    }
    let (written, full) = (client.queue("written").await?, client.queue("full").max_length(1).await?);
    let steps = case["handler"].clone();
    let script = Script { steps, seen: RefCell::default(), jobs: jobs.clone(), written: written.clone(), full };
    let (calls, start) = (Log::default(), client.now());
    let log = calls.writer();
    let handler = async move |messages: Vec<Message<String>>, tx: &Transaction| {
        let names = Vec::from_iter(messages.iter().map(|message| message.body.as_str()));
        let call = if names.contains(&"more") { names.len().to_string() } else { names.join("+") };
        log((client.now().duration_since(start).unwrap().as_secs_f64(), call));
        for message in &messages {
            script.handle(message, tx).await?;
        }
        Ok(())
    };
    let options = case["policy"].as_object().into_iter().flatten().fold(jobs.worker(), with_option);
    let _worker = match case["batch"].as_u64() {
        Some(top) => options.activate_across_keys(top.try_into().unwrap(), handler),
        None => options.activate_with(async move |message, tx| handler(vec![message], tx).await),
    };
    clock.advance(secs(case["seconds"].as_u64().unwrap_or(0))).await;

    let (calls, left) = (calls.take(), jobs.pending().await?);
    assert_eq!(errors.take(), [], "{}", case["name"]);
    if let Some(part) = case["lastError"].as_str() {
        assert_has(left[0].last_error.as_ref().unwrap(), part);
    }
    let calls = calls.chunk_by(|one, other| one.0 == other.0);
    let calls = calls.map(|calls| calls.iter().fold(format!("{}s:", calls[0].0), |line, (_, call)| line + " " + call));
    let left = left.into_iter().map(|job| format!("{} {:?} {}", job.body.unwrap(), job.state, job.attempts));
    Ok([
        ("calls", calls.collect()),
        ("left", left.map(|line| line.to_lowercase()).collect()),
        ("written", written.pending().await?.into_iter().map(|row| row.body.unwrap()).collect()),
    ])
}

fn with_option(worker: WorkerBuilder<String>, (name, value): (&String, &Value)) -> WorkerBuilder<String> {
    let number = || value.as_u64().unwrap();
    match (name.as_str(), value.as_str()) {
        ("immediateRetries", _) => worker.immediate_retries(number().try_into().unwrap()),
        ("delayedRetries", _) => worker.delayed_retries(number().try_into().unwrap()),
        ("timeIncrease", _) => worker.time_increase(Duration::from_millis(number())),
        ("handlerTimeout", _) => worker.handler_timeout(Duration::from_millis(number())),
        ("maxReaders", _) => worker.max_readers(number().try_into().unwrap()),
        ("finally", Some("error-queue")) => worker.finally(Finally::ErrorQueue),
        ("finally", Some("hold")) => worker.finally(Finally::Hold),
        ("finally", Some("retry-forever")) => worker.finally(Finally::RetryForever),
        _ => panic!("unknown option {name}: {value}"),
    }
}

struct Script {
    steps: Value,
    /// How often the handler has reached each message.
    seen: RefCell<BTreeMap<String, usize>>,
    jobs: Queue<String>,
    written: Queue<String>,
    full: Queue<String>,
}

impl Script {
    async fn handle(&self, message: &Message<String>, tx: &Transaction) -> Result<(), HandlerError> {
        let name = &message.body;
        let times = *self.seen.borrow_mut().entry(name.clone()).and_modify(|times| *times += 1).or_insert(1);
        let step = self.steps[name].as_str().unwrap_or("ok").split(' ').take(times).last().unwrap();
        for action in step.split('+') {
            match action.split_once(':').unwrap_or((action, "")) {
                ("ok", _) => {}
                ("throw", kind) => return Err(error(kind, name)),
                ("fail", kind) => tx.fail(message.id, error(kind, name))?,
                ("foreign", _) => {
                    let last = self.jobs.pending().await?.pop().unwrap();
                    assert_eq!(tx.fail(last.id, name.to_string()).unwrap_err().code(), ErrorCode::InvalidArgument);
                }
                ("hang", _) => std::future::pending().await,
                ("write", _) => drop(tx.enqueue(&self.written, name).await?),
                ("overfill", _) => {
                    self.full.cancel(Filter::all()).await?;
                    tx.enqueue(&self.full, name).await?;
                    self.full.enqueue(name).await?;
                }
                _ => panic!("unknown action {action}"),
            }
        }
        Ok(())
    }
}

fn error(kind: &str, text: &str) -> HandlerError {
    match kind {
        "error" => text.to_string().into(),
        "unrecoverable" => HandlerError::give_up(text),
        "later" => HandlerError::retry_later(text),
        "in5s" => HandlerError::retry_after(secs(5), text),
        _ => panic!("unknown error {kind}"),
    }
}
