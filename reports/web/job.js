"use strict";
// The views of a stream job: its graph, its tasks in the cluster, its rows of the timeline, its
// charts, and the lineage of its records.
const J = D.job, PALETTE = [0, 2, 3, 4, 5, 7, 6]; // The colour of series 1 is reserved for faults.
J.components.forEach((component, at) => Object.assign(component, { colour: "series-" + PALETTE[at % PALETTE.length], dash: at >= PALETTE.length ? [6, 4] : undefined }));
const componentOf = D.tasks.map((_, task) => J.components.findIndex(one => task >= one.first && task < one.first + one.tasks));
// A part is one task's share of a checkpoint. Its times are relative to the trigger, or negative
// for a step that was not reached. `cut` is the time at which the task took its snapshot.
for (const c of D.checkpoints) c.parts = c.parts.map(([task, aligning, cut, sent, uploading, acked, notified, bytes]) =>
  ({ task, aligning, cut, sent, uploading, acked, notified, bytes }));
// A checkpoint without an end was lost with its generation.
const endOf = c => c.ended >= 0 ? c.ended : D.generations.find(g => g.id > c.generation)?.granted ?? END;
const isDate = ms => ms >= 1e11 && ms < 2.5e14, isEnd = ms => ms > 9e18;
const eventTime = ms => isEnd(ms) ? "end of input" : isDate(ms) ? new Date(ms).toISOString().slice(0, 19).replace("T", " ") : count(ms);

// The graph.
const CARD = 216, cards = J.components.map(component => {
  const labels = ["busy", component.kind !== "sink" && "back-pressure", "records in", component.kind !== "sink" && "records out",
    component.watermark.some(time => time !== null) && "watermark", component.state.some(size => size) && "state"].filter(label => label && J.times.length);
  const fields = Object.fromEntries(labels.map(label => [label, element("span")])), kind = element("small");
  const box = element("div", { class: "card", style: `width:${CARD}px;--own:var(--${component.colour})` },
    element("b", { title: component.name }, component.name), kind, ...labels.map(label => element("p", {}, element("span", { class: "soft" }, label), fields[label])));
  return { box, kind, fields };
});
const edges = J.edges.map(edge => ({ ...edge, path: element("path"), head: element("path", { class: "head" }),
  barrier: element("circle", { r: 7, class: "barrier" }), tag: element("span", { class: "tag", title: edge.label }, edge.label) }));
const wires = element("svg", {}, ...edges.flatMap(edge => [edge.path, edge.head]));
const board = element("div", { class: "board" }, wires, ...edges.map(edge => edge.tag), ...cards.map(card => card.box), element("svg", {}, ...edges.map(edge => edge.barrier)));
$("graph").append(board);
function arrange(rankdir) {
  const graph = new dagre.graphlib.Graph().setGraph({ rankdir, nodesep: 20, ranksep: 48, marginx: 8, marginy: 8 });
  cards.forEach((card, at) => graph.setNode(String(at), { width: CARD, height: card.box.offsetHeight }));
  for (const { from, to, tag } of edges) graph.setEdge(String(from), String(to), { width: tag.offsetWidth, height: tag.offsetHeight, labelpos: "c" });
  dagre.layout(graph);
  return graph;
}
listen("layout", () => {
  // Left to right as long as the text stays readable.
  const MIN_ZOOM = 0.6, room = $("graph").clientWidth;
  board.style.zoom = 1;
  let graph = arrange("LR");
  if (graph.graph().width * MIN_ZOOM > room) graph = arrange("TB");
  const { width, height, rankdir } = graph.graph(), isAcross = rankdir === "LR";
  const put = (box, { x, y }) => Object.assign(box.style, { left: x - box.offsetWidth / 2 + "px", top: y - box.offsetHeight / 2 + "px" });
  Object.assign(board.style, { width: width + "px", height: height + "px" });
  cards.forEach((card, at) => put(card.box, graph.node(String(at))));
  for (const edge of edges) {
    // An edge leaves and enters at the facing sides of its cards, so that it passes under no other.
    const side = (at, sign) => { const { x, y, width, height } = graph.node(String(at)); return isAcross ? { x: x + sign * width / 2, y } : { x, y: y + sign * height / 2 }; };
    const placed = graph.edge(String(edge.from), String(edge.to)), points = [side(edge.from, 1), ...placed.points.slice(1, -1), side(edge.to, -1)];
    const curve = (a, b) => `C${isAcross ? [(a.x + b.x) / 2, a.y, (a.x + b.x) / 2, b.y] : [a.x, (a.y + b.y) / 2, b.x, (a.y + b.y) / 2]} ${b.x},${b.y}`;
    edge.path.setAttribute("d", points.map((point, at) => at ? curve(points[at - 1], point) : `M${point.x},${point.y}`).join(""));
    edge.head.setAttribute("d", `M${points.at(-1).x},${points.at(-1).y}` + (isAcross ? "l-8,-4.5v9z" : "l-4.5,-8h9z"));
    put(edge.tag, placed);
  }
  board.style.zoom = Math.min(Math.max(room / width, MIN_ZOOM), 1);
  $("graph").scrollLeft = ($("graph").scrollWidth - room) / 2;
});

// The tasks, which move between the processes.
const chips = D.tasks.map((name, task) => element("span", { title: name, style: `--own:var(--${J.components[componentOf[task]]?.colour ?? "soft"})` }, name));
$("processes").classList.toggle("many", processes.length > 40 || chips.length > 60);
for (const node of new Set(D.generations.flatMap(g => g.tasks))) processes[node]?.style.setProperty("flex", "4 1 150px");
let placed;
function placeTasks(generation) {
  if (generation === placed) return;
  placed = generation;
  const before = chips.map(chip => chip.isConnected && chip.getBoundingClientRect());
  chips.forEach((chip, task) => { const box = processes[generation?.tasks[task]]; if (box) box.lastChild.append(chip); else chip.remove(); });
  if (playing === null || matchMedia("(prefers-reduced-motion)").matches) return;
  chips.map(chip => chip.getBoundingClientRect()).forEach(({ x, y }, task) => {
    if (before[task]) chips[task].animate({ translate: [`${before[task].x - x}px ${before[task].y - y}px`, "0 0"] }, { duration: 600, easing: "ease-in-out" });
  });
}

// Updates the graph for the slider's time: task placement, metrics, and barriers in flight.
listen("time layout", () => {
  const generation = D.generations.findLast(g => g.granted <= now), sample = Math.max(J.times.findLastIndex(t => t <= now), 0);
  const checkpoint = D.checkpoints.findLast(c => c.triggered <= now && now < endOf(c));
  const done = D.checkpoints.findLast(c => c.ended >= 0 && c.ended <= now && !c.reason);
  // The times of a step in the checkpoint, for the tasks of a component.
  const times = (component, step) => (checkpoint?.parts ?? []).filter(part => componentOf[part.task] === component).map(part => part[step] < 0 ? Infinity : checkpoint.triggered + part[step]);
  const isLost = task => generation && D.incarnations.some(incarnation => incarnation.node === generation.tasks[task] && incarnation.until >= generation.granted && incarnation.until <= now);
  placeTasks(generation);
  const lost = J.components.map(() => 0);
  chips.forEach((chip, task) => { lost[componentOf[task]] += chip.classList.toggle("lost", !!isLost(task)); });
  J.components.forEach((component, at) => {
    const { box, kind, fields } = cards[at], value = name => component[name][sample];
    const shares = { busy: value("busy") / 10, "back-pressure": value("blocked") / 10 };
    const texts = { "records in": count(value("received")), "records out": count(value("emitted")),
      watermark: value("watermark") == null ? "none" : eventTime(value("watermark")), state: bytes(value("state") ?? 0) };
    for (const [label, field] of Object.entries(fields)) {
      field.textContent = texts[label] ?? shares[label] + " %";
      field.parentElement.style.setProperty("--share", (shares[label] ?? 0) + "%");
    }
    const saves = times(at, "cut").some(t => t <= now) && times(at, "acked").some(t => t > now);
    box.className = "card " + (lost[at] ? "down" : saves ? "saving" : "");
    kind.textContent = `${component.kind}, ${component.tasks} task${component.tasks > 1 ? "s" : ""}` + (lost[at] ? `, ${lost[at]} down` : saves ? ", snapshot" : "");
  });
  for (const { from, to, path, barrier } of edges) {
    const sent = Math.min(...times(from, "sent")), cuts = times(to, "cut");
    const arrives = checkpoint ? Math.min(cuts.length ? Math.max(...cuts) : Infinity, endOf(checkpoint)) : 0;
    barrier.style.display = sent <= now && now < arrives ? "" : "none";
    if (barrier.style.display) continue;
    const { x, y } = path.getPointAtLength(path.getTotalLength() * (now - sent) / (arrives - sent));
    barrier.setAttribute("cx", x); barrier.setAttribute("cy", y);
  }
  $("job-note").textContent = !generation ? "not deployed yet" : `generation ${generation.id}` + (generation.running < 0 || now < generation.running ? " starts" : "")
    + (checkpoint ? `, checkpoint ${checkpoint.id} is in progress` : done ? `, last checkpoint ${done.id}` : "");
});
slowMotion.push(...D.checkpoints.map(c => [c.triggered, c.triggered + Math.max(0, ...c.parts.map(part => part.cut))]));

// The Raft leaders, and the sides of partitions. A deposed leader is shown until it steps down.
const badges = processes.map(box => box.insertBefore(element("div", { class: "badges" }), box.lastChild));
const clusterState = $("cluster").appendChild(element("p", { id: "cluster-state", class: "soft" }));
listen("time", () => {
  const badge = (node, label, own) => badges[node].append(element("span", { style: `--own:var(--${own})` }, label));
  const sentences = [];
  badges.forEach(box => box.replaceChildren());
  for (const [node, term, from, until] of D.leaders) {
    const hasCrashed = D.incarnations.some(incarnation => incarnation.node === node && from <= incarnation.until && incarnation.until <= now);
    if (now < from || until >= 0 && until <= now || hasCrashed) continue;
    badge(node, `leader, term ${term}`, "election");
    sentences.push(`${D.nodes[node]} is the Raft leader of term ${term}.`);
  }
  if (!sentences.length) sentences.push("There is no Raft leader.");
  for (const { fault } of D.bands.filter(band => D.partitions[band.fault] && band.from <= now && now < band.until)) {
    const { text, sides } = D.partitions[fault];
    sides.forEach((side, node) => side !== null && badge(node, `fault ${fault}, side ${side + 1}`, "series-" + PALETTE[side % PALETTE.length]));
    sentences.push(`Fault ${fault} ${text}.`);
  }
  clusterState.textContent = sentences.join(" ");
});

// Rows of the timeline.
const PHASES = ["detection", "rescheduling", "restore", "stalled", "replay", "catch-up", "commit wait"];
function drawRecovery() {
  const { y, h } = rows.recovery;
  for (const recovery of D.recoveries) {
    let from = recovery.began;
    recovery.phases.forEach((length, phase) => {
      const colour = PHASES[phase].replace(" ", "-");
      if (length > 0) box(colour, x(from), y + 4, x(from + length), y + h - 4);
      const left = Math.max(x(from), LEFT);
      if (Math.min(x(from + length), width - RIGHT) - left > 76) say(PHASES[phase], left + 5, y + h / 2, on(colour), "left", 11, "600");
      from += length;
    });
  }
}
function drawGenerations() {
  const { y, h } = rows.generations;
  D.generations.forEach((generation, at) => {
    const until = D.generations[at + 1]?.granted ?? END;
    const runs = generation.running >= 0 ? Math.min(generation.running, until) : until;
    box("restore", x(generation.granted), y + 5, x(runs), y + h - 5);
    box(at % 2 ? "process" : "line", x(runs), y + 5, x(until), y + h - 5);
    const left = Math.max(x(generation.granted), LEFT) + 6;
    if (Math.min(x(until), width - RIGHT) - left > 26) say((Math.min(x(until), width - RIGHT) - left > 95 ? "generation " : "") + generation.id, left, y + h / 2, "ink", "left", 11, "600");
  });
}
function drawCheckpoints() {
  const { y, h } = rows.checkpoints;
  for (const c of D.checkpoints) {
    const end = endOf(c);
    if (end < t0 || c.triggered > t1) continue;
    const bad = c.reason !== "";
    const [top, bottom] = c.id % 2 ? [y + 3, y + h / 2 - 1] : [y + h / 2 + 1, y + h - 3];
    box(bad ? "fault" : "checkpoint", x(c.triggered), top, Math.max(x(end), x(c.triggered) + 2), bottom);
    if (bad && x(end) > LEFT && x(end) < width - RIGHT) say("x", x(end) + 5, (top + bottom) / 2, "ink", "center", 12.5, "700");
    const left = Math.max(x(c.triggered), LEFT);
    if (Math.min(x(end), width - RIGHT) - left > 44) say(c.id, left + 4, (top + bottom) / 2 + 0.5, on(bad ? "fault" : "checkpoint"), "left", 10);
  }
}
// Each task's part in a checkpoint, where there is room to see it.
function drawParts() {
  for (const c of D.checkpoints) {
    const end = endOf(c);
    if (end < t0 || c.triggered > t1 || x(end) - x(c.triggered) < 24) continue;
    const tasks = D.generations.find(g => g.id === c.generation)?.tasks ?? {}, used = {};
    for (const part of c.parts) {
      const node = tasks[part.task];
      if (node === undefined) continue;
      const slot = used[node] = (used[node] ?? -1) + 1;
      const top = laneTop(node) + 3 + (slot % 6) * 2.2;
      const at = step => x(c.triggered + part[step]);
      if (part.aligning >= 0) box("alignment", at("aligning"), top, part.cut < 0 ? x(end) : at("cut"), top + 1.8);
      if (part.cut >= 0) box("checkpoint", at("cut"), top, part.acked < 0 ? x(end) : at("acked"), top + 1.8);
    }
  }
}
const checkpointWords = c => `triggered at ${seconds(c.triggered)}\n` +
  (c.ended < 0 ? "in progress at the end of the run" : c.reason ? `aborted after ${span(c.ended - c.triggered)}: ${c.reason}` : `completed after ${span(c.ended - c.triggered)}, ${bytes(c.bytes)}`);
function showCheckpoint(c) {
  const row = part => `<tr><td>${text(D.tasks[part.task])}</td>` + ["aligning", "cut", "acked"].map(step =>
    `<td class="n">${part[step] < 0 ? "–" : span(part[step])}</td>`).join("") + `<td class="n">${bytes(part.bytes)}</td></tr>`;
  showPanel(`<h3>checkpoint ${c.id}, ${text(c.kind)}, generation ${c.generation}</h3><p>${text(checkpointWords(c)).replace(/\n/g, "<br>")}</p>` +
    `<table><thead><tr><th>task<th class="n">first barrier<th class="n">snapshot<th class="n">acknowledged<th class="n">size</tr></thead><tbody>${c.parts.map(row).join("")}</tbody></table><p class="soft">Times since the trigger.</p>`);
}
if (D.recoveries.length) tracks.push({ name: "recovery", height: ROW, draw: drawRecovery, under(t, near) {
  const recovery = D.recoveries.find(o => t >= o.began - near && t <= o.began + o.phases.reduce((a, b) => a + b, 0) + near);
  return recovery && { head: recovery.title, body: PHASES.map((name, i) => `${name} ${span(recovery.phases[i])}`).join("\n") };
} });
tracks.push({ name: "generations", height: ROW, draw: drawGenerations, under(t) {
  const g = D.generations.findLast(g => g.granted <= t);
  return g && { head: `generation ${g.id}`, body: `assigned at ${seconds(g.granted)}, ${g.restore < 0 ? "empty state" : "restored from checkpoint " + g.restore}\n`
    + (g.running < 0 ? "never running" : "running after " + span(g.running - g.granted)) };
} });
if (D.checkpoints.length) tracks.push({ name: "checkpoints", height: ROW + 6, draw() { drawCheckpoints(); drawParts(); }, under(t, near) {
  const c = D.checkpoints.filter(c => t >= c.triggered - near && t <= endOf(c) + near).sort((a, b) => Math.abs(a.triggered - t) - Math.abs(b.triggered - t))[0];
  return c && { open: () => showCheckpoint(c), head: `checkpoint ${c.id} of generation ${c.generation}`, body: checkpointWords(c) };
} });

// Charts. Rates are means over buckets that are wide enough to be seen.
{
  const { width, read } = D.series, records = read.reduce((a, b) => a + b, 0);
  const group = Math.ceil(read.length / Math.min(Math.max(records / 6, 20), 240));
  const starts = read.map((_, at) => at).filter(at => at % group === 0), times = starts.map(at => at * width);
  const merged = (name, merge) => starts.map(at => merge(D.series[name].slice(at, at + group)));
  const rate = (label, name, colour, dash) => ({ label, colour, dash, values: merged(name, all => all.reduce((a, b) => a + b) / all.length * 1e6 / width) });
  const peak = name => merged(name, all => Math.max(...all)), perSecond = n => short(n) + "/s";
  const byComponent = (name, clean = value => value) => J.components.map(one => ({ ...one, label: one.name, values: one[name].map(clean) }));
  const WHOLE = Array.from({ length: 15 }, (_, power) => [1, 2, 5].map(n => n * 10 ** power)).flat();
  const hasDates = J.components.some(one => one.watermark.some(isDate));
  const dateTick = (ms, step) => isDate(ms) ? new Date(ms).toISOString().slice(...step < 1e3 ? [11, 23] : step < 36e5 ? [11, 19] : step < 864e5 ? [5, 16] : [0, 10]).replace("T", " ") : count(ms);
  chart("Throughput", times, [rate("read", "read", "series-0"), rate("replayed", "again", "series-2"), rate("arrived", "arrived", "soft", [4, 4])], perSecond);
  // Latency keeps the recorded buckets, because a wider one could hide a gap in the output.
  const latency = (label, colour) => ({ label, colour, sparse: true, values: D.series[label].map(value => value || null) });
  chart("Latency", read.map((_, at) => at * width), [latency("p99", "series-3"), latency("p50", "series-0")], span, { steps: TIME_STEPS });
  chart("Lag", times, [{ label: "records that are not read yet", colour: "series-0", values: peak("lag") }], count, { steps: WHOLE });
  chart("Watermarks", J.times, byComponent("watermark", time => isEnd(time) ? null : time), eventTime,
    { tick: dateTick, steps: hasDates ? TIME_STEPS.map(us => us / 1e3).filter(ms => ms >= 1) : WHOLE, fromZero: false, size: 86 });
  chart("State in memory", J.times, byComponent("state"), bytes, { steps: WHOLE });
  let total = 0;
  chart("Outputs", times, [{ label: "visible so far", colour: "series-0", values: merged("visible", all => total += all.reduce((a, b) => a + b)) }], count, { steps: WHOLE });
}

// The lineage of records is compressed, and unpacked at the first click.
let unpacked;
async function showLineage(number) {
  unpacked ??= new Response(new Blob([Uint8Array.from(atob(J.lineage), c => c.charCodeAt(0))]).stream().pipeThrough(new DecompressionStream("gzip"))).json();
  const { lines, lineages } = await unpacked, [title, numbers] = lineages[number];
  $("lineage-title").textContent = title;
  $("lineage-lines").replaceChildren(...numbers.map(at => lines[at]).map(line => element("li", { class: line.kind, tabindex: 0, "data-at": line.at_ns / 1e3, title: "Move the slider here" },
    element("time", {}, seconds(line.at_ns / 1e3)), element("b", {}, line.place), element("span", {}, line.text))));
  $("lineage").showModal();
}
document.addEventListener("click", ({ target }) => {
  const { lineage, at, checkpoint } = target.closest("[data-lineage], [data-at], [data-checkpoint]")?.dataset ?? {};
  if (lineage) showLineage(Number(lineage));
  if (checkpoint) showCheckpoint(D.checkpoints.find(c => c.id === Number(checkpoint)));
  if (at || target === $("lineage")) $("lineage").close();
  if (at) { seek(Number(at)); $("job").scrollIntoView(); }
});
