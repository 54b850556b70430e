//! Imports recorded REST responses of real Flink clusters, and compares each imported model with
//! the true figures.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use stormglass::cli::ImportArgs;
use stormglass::command::flink::import::import;
use stormglass_format::scenario::Scenario;
use stormglass_topologies::Registry;

use crate::Outcome;

pub(crate) fn run(case: &Value) -> Outcome {
    let name = case["case"].as_str().unwrap();
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("flink-rest").join(name);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    let (file, out) = (folder.join("answers.json"), folder.join("model"));
    fs::write(&file, case.to_string()).unwrap();
    let args = ImportArgs {
        from: file.display().to_string(),
        out: out.clone(),
        job: None,
        headers: Vec::new(),
        ca_cert: None,
        timeout: Duration::ZERO,
        window: Duration::ZERO,
        jobs: Some(1),
        json: true,
    };
    let report =
        import(&args, &Registry::default()).unwrap_or_else(|error| panic!("{}", error.problem));
    let report: Value = serde_json::from_str(&report.text).unwrap();
    let model =
        Scenario::parse(&fs::read_to_string(out.join("scenario.toml")).unwrap(), name).unwrap();

    let list = |json: &Value| json.as_array().cloned().unwrap_or_default();
    let job = &case["rest"][format!("/jobs/{}", case["job_id"].as_str().unwrap())];
    let name_of = |id: &Value| {
        let at = list(&job["vertices"]).iter().position(|vertex| vertex["id"] == *id).unwrap();
        report["vertices"][at]["name"].as_str().unwrap()
    };
    assert_eq!(model.topology.vertices.len(), list(&job["plan"]["nodes"]).len());
    for node in list(&job["plan"]["nodes"]) {
        let vertex = &model.topology.vertices[name_of(&node["id"])];
        assert_eq!(
            (node["parallelism"].clone(), list(&node["inputs"]).len()),
            (vertex.tasks.into(), vertex.inputs.len())
        );
        for input in list(&node["inputs"]) {
            assert_eq!(
                input["ship_strategy"],
                vertex.inputs[name_of(&input["id"])].name().to_uppercase()
            );
        }
    }
    assert_eq!(report["bottleneck"]["real"], report["bottleneck"]["simulated"]);

    // Each figure with the range in which it must lie.
    let (truth, flows, mut figures) = (&case["truth"], model.vertex_flows(), Vec::new());
    for (source, rate) in truth["input_records_per_s"].as_object().unwrap() {
        let (_, flow) = flows
            .iter()
            .find(|(name, _)| name.starts_with(&source.replace([' ', '_'], "-")))
            .unwrap();
        figures.push(("input rate", flow.rate / rate.as_f64().unwrap(), 0.95..1.05));
    }
    let shares = list(&report["vertices"])
        .into_iter()
        .flat_map(|vertex| [vertex["busy"].clone(), vertex["busiest_task"].clone()]);
    let apart = shares.filter_map(|share| {
        Some((share["real"].as_f64()? - share["simulated"].as_f64().unwrap()).abs())
    });
    figures.push(("points between busy shares", 100.0 * apart.fold(0.0, f64::max), 0.0..10.0));
    for (label, real, simulated) in
        [("resumed", "output_resumed_ms", "resumed"), ("caught up", "caught_up_ms", "mean")]
    {
        let real = list(&truth["failure"][real]).iter().filter_map(Value::as_f64).reduce(f64::max);
        figures.extend(real.map(|real| {
            (label, report["recovery"][simulated].as_f64().unwrap() * 1e3 / real, 0.75..1.25)
        }));
    }
    let text = figures
        .iter()
        .map(|(label, value, _)| format!("{label} {value:.2}"))
        .collect::<Vec<_>>()
        .join(", ");
    println!("flink-rest/{name}, simulated over real: {text}");
    if figures.iter().all(|(_, value, range)| range.contains(value)) {
        Outcome::Equal
    } else {
        Outcome::Differs(text)
    }
}
