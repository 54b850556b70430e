"use strict";
// Draws the timeline of a run: violations, faults, and each process's events with their causes.
// Uses the helpers of player.js. Each process has a lane, which is its row in the drawing.
// `S` holds the drawn observations and `E` the simulator events that caused them, as columns (see
// `ObservationColumns` and `Events` in the Rust sources). `T` and `ET` are their times.
const S = D.history, T = unrolled(S.t), E = D.events, ET = unrolled(E.t);
const WAYS = { k: "", s: "process start", c: "connection event", p: "internal message", t: "timer",
  d: "disk reply", x: "child process exit" };

// Events of each process, in the order of time.
const lanes = D.nodes.map(() => []);
S.n.forEach((node, at) => lanes[node].push(at));

// Layout. Other views add rows to `tracks`, each with a name, a height, `draw` and `under`.
const RIGHT = 14, LANE = 19, ROW = 22, MAX_LANES = 24, tracks = [], rows = {};
let LEFT = 118, chosen = -1, hovered = null, width = 0, height = 0;
// A large cluster initially shows the processes involved in faults and violations, plus the first
// few others.
const concerned = [...S.n.filter((_, at) => S.s[at] === "✗"), ...D.bands.map(band => band.node)].filter(node => node >= 0);
let shown = [...new Set([...concerned, ...D.nodes.keys()])].slice(0, MAX_LANES).sort((a, b) => a - b);
const laneTop = node => shown.includes(node) ? rows.lanes.y + shown.indexOf(node) * LANE : NaN;
function placeRows() {
  const place = (name, size, gap = 0) => { height += gap; rows[name] = { y: height, h: size }; height += size; };
  height = 0;
  place("overview", 16); place("axis", 22, 4); place("violations", D.violations.length && ROW); place("faults", placeFaults() * LANE, 2);
  tracks.forEach(track => place(track.name, track.height));
  place("lanes", LANE * shown.length, 8);
}

const canvas = $("drawing"), pen = canvas.getContext("2d");
const x = t => LEFT + (t - t0) / (t1 - t0) * (width - LEFT - RIGHT);
const timeAt = px => t0 + (px - LEFT) / (width - LEFT - RIGHT) * (t1 - t0);
// Like `x`, but on the scale of the whole run, for the overview.
const whole = t => LEFT + t / END * (width - LEFT - RIGHT);
// The colours of the theme by name, cached until the next layout.
let ink;
listen("layout", () => { ink = new Proxy({}, { get: (known, name) => known[name] ??= colour(name) }); });
// The colour of each symbol, and the legend of the symbols and of the other marks in the drawing.
const colours = Object.fromEntries(S.marks.map(([colour, symbol]) => [symbol, colour]));
const FAULT_MARKS = [["fault", "❶", "injected fault"], ["fault", "①", "injected without effect"], ["ink", "+3", "faults too close to tell apart"]];
const LINE_MARKS = [["accent", "┃", "slider"], ["ink", "╍", "causes of the chosen event"], ["ink", "❙", "events too close for symbols"]];
$("marks").append(...[...D.faults.length ? FAULT_MARKS : [], ...S.marks, ...LINE_MARKS].map(([colour, symbol, meaning]) =>
  element("span", {}, element("b", { style: `color:var(--${colour})` }, symbol), meaning)));
// Black or white, whichever can be read on a colour.
const on = colour => {
  const [red, green, blue] = [1, 3, 5].map(at => (parseInt(ink[colour].slice(at, at + 2), 16) / 255) ** 2.2);
  return 0.21 * red + 0.72 * green + 0.07 * blue > 0.27 ? "#16191d" : "#ffffff";
};

function box(colour, left, top, right, bottom, alpha = 1) {
  const from = Math.max(left, LEFT), to = Math.min(right, width - RIGHT);
  if (to < from) return;
  pen.globalAlpha = alpha; pen.fillStyle = ink[colour];
  pen.fillRect(from, top, Math.max(to - from, 1), bottom - top);
  pen.globalAlpha = 1;
}
function say(words, px, py, colour = "soft", align = "left", size = 12, weight = "") {
  pen.font = `${weight} ${size}px system-ui, sans-serif`; pen.fillStyle = ink[colour] || colour;
  pen.textAlign = align; pen.textBaseline = "middle"; pen.fillText(words, px, py);
}
// Text that covers the lines behind it.
function cover(words, px, py, ...how) {
  pen.save(); pen.globalAlpha = 0; say(words, px, py, ...how); pen.globalAlpha = 1;
  pen.strokeStyle = ink.paper; pen.lineWidth = 5; pen.lineJoin = "round"; pen.strokeText(words, px, py); pen.restore();
  say(words, px, py, ...how);
}
const label = (words, name) => say(words, LEFT - 10, rows[name].y + rows[name].h / 2, "soft", "right");
const clip = draw => {
  pen.save(); pen.beginPath(); pen.rect(LEFT, 0, width - LEFT - RIGHT, height); pen.clip();
  draw(); pen.restore();
};

function ticks() {
  const fits = step => step / (t1 - t0) * (width - LEFT) >= Math.max(50, ...[0, 1].map(back => tickText((Math.floor(t1 / step) - back) * step, step).length * 7.5));
  const step = TIME_STEPS.find(fits), list = [];
  for (let t = Math.ceil(t0 / step) * step; t <= t1; t += step) list.push([t, tickText(t, step)]);
  return list;
}

// Parts of the drawing, from the top.
function drawOverview() {
  const { y, h } = rows.overview;
  box("lane", LEFT, y, width - RIGHT, y + h);
  for (const fault of injected) { pen.fillStyle = ink.fault; pen.fillRect(whole(fault.at) - 1, y, 2, h); }
  for (const { at } of D.violations) { pen.fillStyle = ink.ink; pen.fillRect(whole(at) - 1, y, 2, h); }
  if (t1 - t0 < END) {
    pen.fillStyle = ink.paper; pen.globalAlpha = 0.72;
    pen.fillRect(LEFT, y, whole(t0) - LEFT, h); pen.fillRect(whole(t1), y, width - RIGHT - whole(t1), h);
    pen.globalAlpha = 1; pen.strokeStyle = ink.accent; pen.lineWidth = 1.5;
    pen.strokeRect(whole(t0), y + 1, Math.max(whole(t1) - whole(t0), 3), h - 2);
  }
  say("whole run", LEFT - 10, y + h / 2, "soft", "right");
}
function drawGround(list) {
  const top = rows.axis.y + rows.axis.h;
  shown.forEach((node, at) => { if (at % 2 === 0) box("lane", LEFT, rows.lanes.y + at * LANE, width - RIGHT, rows.lanes.y + (at + 1) * LANE); });
  for (const [t, words] of list) {
    box("line", x(t), top, x(t) + 1, height, 0.6);
    if (x(t) + words.length * 3.5 < width) say(words, x(t), rows.axis.y + 11, "soft", "center");
  }
  // Among the lanes, only the target has the colour of a fault.
  shadeFaults(pen, x, top, rows.lanes.y);
  for (const { at } of D.violations) if (at >= t0 && at <= t1) {
    pen.strokeStyle = ink.ink; pen.lineWidth = 1.5; pen.setLineDash([2, 3]); pen.beginPath();
    pen.moveTo(x(at), top); pen.lineTo(x(at), height); pen.stroke(); pen.setLineDash([]);
  }
}
// Marks the time of each violation. A name that does not fit is left out.
function drawViolations() {
  if (!D.violations.length) return;
  const { y, h } = rows.violations;
  label("violations", "violations");
  let free = LEFT;
  for (const { at, invariant } of D.violations) if (at >= t0 && at <= t1) {
    pen.font = "700 12px system-ui, sans-serif";
    const wide = pen.measureText("✗ " + invariant).width, left = Math.min(x(at) - 4, width - RIGHT - wide);
    cover(left < free ? "✗" : "✗ " + invariant, left < free ? x(at) - 4 : left, y + h / 2, "ink", "left", 12, "700");
    if (left >= free) free = left + wide + 8;
  }
}
// Each visible fault has a marker, and a bar for its duration, in the first row that has room. The
// last row has no bars, and its faults share a marker if they are too close.
const RADIUS = 8, LAST_FAULT_ROW = 11;
const injected = D.faults.filter(fault => fault.at >= 0).sort((a, b) => a.at - b.at);
for (const fault of injected) fault.until = D.bands.find(band => band.fault === fault.number)?.until ?? fault.at;
let markers = [];
// Returns the number of rows.
function placeFaults() {
  const ends = [];
  markers = [];
  for (const fault of injected.filter(fault => fault.at <= t1 && fault.until >= t0)) {
    const px = Math.max(x(fault.at), LEFT), isFree = row => row >= ends.length || ends[row] < px - RADIUS;
    let row = 0;
    while (row < LAST_FAULT_ROW && !isFree(row)) row++;
    if (isFree(row)) {
      const right = row < LAST_FAULT_ROW ? x(fault.until) : px;
      markers.push({ px, right, row, faults: [fault] });
      ends[row] = Math.max(px + RADIUS, right) + 2;
    } else markers.findLast(marker => marker.row === row).faults.push(fault);
  }
  return ends.length;
}
const markerY = row => rows.faults.y + (row + 0.5) * LANE;
function drawFaults() {
  if (markers.length) label("faults", "faults");
  for (const { px, right, row, faults } of markers) {
    const py = markerY(row), [{ number, effective }] = faults;
    if (faults.length > 1) { cover("+" + faults.length, px, py, "ink", "center", 9.5, "700"); continue; }
    box("fault", px, py - 4, right, py + 4, 0.45);
    pen.beginPath(); pen.arc(px, py, RADIUS, 0, 7);
    pen.fillStyle = effective ? ink.fault : ink.paper; pen.fill();
    pen.strokeStyle = ink.fault; pen.lineWidth = 1.5; pen.stroke();
    say(number, px, py + 0.5, effective ? on("fault") : "ink", "center", 10, "600");
  }
}
function drawLanes() {
  for (const node of shown) say(D.nodes[node], LEFT - 10, laneTop(node) + LANE / 2, "ink", "right", 12);
  for (const incarnation of D.incarnations) if (incarnation.node >= 0) {
    const top = laneTop(incarnation.node);
    box("process", x(incarnation.from), top + 6, x(incarnation.until < 0 ? END : incarnation.until), top + LANE - 6);
  }
  for (const node of shown) shadeFaults(pen, x, laneTop(node) + 1, laneTop(node) + LANE - 1, D.bands.filter(band => band.node === node), 0.4);
}
// Draws each observation as its symbol if there is room, and otherwise as a thin bar.
function drawHistory() {
  shown.forEach(node => {
    const top = laneTop(node), told = lanes[node];
    let last = -99;
    for (let i = first(told, t0); i < told.length && T[told[i]] <= t1; i++) {
      const at = told[i], px = x(T[at]), next = i + 1 < told.length ? x(T[told[i + 1]]) : 1e9;
      const proof = S.s[at] === "✗";
      if (proof || px - last > 9 && next - px > 9) {
        (proof ? cover : say)(S.s[at], px, top + LANE / 2, colours[S.s[at]], "center", 12.5, "700");
        last = px;
      } else if (px - last > 0.7) {
        // Routine events can be dense, and must not cover a fault.
        const own = colours[S.s[at]], margin = own === "soft" ? LANE / 2 - 1.5 : 3;
        box(own, px - 0.7, top + margin, px + 0.7, top + LANE - margin);
        last = px;
      }
    }
  });
}
// Returns the position of the first observation at or after `t` in the lane `told`.
const first = (told, t) => {
  let low = 0, high = told.length;
  while (low < high) { const mid = (low + high) >> 1; if (T[told[mid]] < t) low = mid + 1; else high = mid; }
  return low;
};

// The causes of the chosen event. `toldBy` maps a simulator event to its first observation.
const toldBy = new Map();
S.e.forEach((e, at) => { if (e >= 0 && !toldBy.has(e)) toldBy.set(e, at); });
// Returns the event of an observation and its causes: at most 60 events, or 4 with an observation.
function chain(at) {
  const list = [];
  let told = 0;
  for (let e = S.e[at]; e >= 0 && list.length < 60 && told < 4; e = E.c[e]) { list.push(e); told += toldBy.has(e); }
  return list;
}
function drawChain() {
  if (chosen < 0) return;
  const centre = node => laneTop(node) + LANE / 2;
  clip(() => {
    pen.strokeStyle = ink.ink; pen.lineWidth = 1.5; pen.setLineDash([5, 3]); pen.beginPath();
    chain(chosen).forEach((e, i) => {
      if (E.n[e] < 0) return;
      const px = x(ET[e]), py = centre(E.n[e]);
      if (i) pen.lineTo(px, py); else pen.moveTo(px, py);
    });
    pen.stroke(); pen.setLineDash([]);
    pen.beginPath(); pen.arc(x(T[chosen]), centre(S.n[chosen]), 8, 0, 7); pen.lineWidth = 2; pen.stroke();
  });
}

let due = false;
function draw() { if (!due) { due = true; requestAnimationFrame(paint); } }
function paint() {
  due = false;
  const ratio = window.devicePixelRatio || 1;
  width = canvas.parentElement.clientWidth; LEFT = Math.min(Math.max(90, ...shown.map(node => D.nodes[node].length * 7 + 10)), width / 2);
  placeRows();
  canvas.style.height = height + "px";
  canvas.width = Math.round(width * ratio); canvas.height = Math.round(height * ratio);
  pen.setTransform(ratio, 0, 0, ratio, 0, 0);
  pen.clearRect(0, 0, width, height);
  drawOverview(); drawGround(ticks()); drawFaults(); drawLanes();
  for (const track of tracks) { label(track.name, track.name); clip(track.draw); }
  clip(drawHistory);
  box("accent", x(now) - 1, rows.axis.y + rows.axis.h, x(now) + 1, height);
  drawViolations(); drawChain();
  if (hovered) box("ink", x(hovered.t), rows.axis.y + rows.axis.h, x(hovered.t) + 1, height, 0.25);
  if (dragging && dragging.kind === "select") box("accent", Math.min(dragging.from, dragging.to), rows.axis.y, Math.max(dragging.from, dragging.to), height, 0.18);
  $("range").textContent = t1 - t0 >= END ? "whole run, " + seconds(END, 1) : `${seconds(t0)} to ${seconds(t1)}`;
  root.dataset.drawn ??= Math.round(performance.now());
}
const zoom = (factor, at = (t0 + t1) / 2) => look(at - (at - t0) * factor, at + (t1 - at) * factor);

// Finds the item under the pointer.
const within = (name, py) => py >= rows[name].y && py < rows[name].y + rows[name].h;
function under(px, py) {
  const t = timeAt(px), near = 6 / (width - LEFT - RIGHT) * (t1 - t0);
  if (px < LEFT || px > width - RIGHT) return null;
  if (within("faults", py)) {
    const { faults } = markers.find(marker => Math.abs(markerY(marker.row) - py) <= LANE / 2 && px >= marker.px - RADIUS && px <= Math.max(marker.px + RADIUS, marker.right)) ?? {};
    const title = fault => `fault ${fault.number}: ${fault.target}, ${fault.what}`;
    if (faults?.length > 1) return { t, head: faults.length + " faults", body: faults.map(title).join("\n") };
    if (faults) return { t, head: title(faults[0]), body: `${seconds(faults[0].at)}\n${faults[0].effect}` };
  }
  for (const track of tracks) if (within(track.name, py)) return { t, ...track.under(t, near) };
  if (within("lanes", py)) {
    const node = shown[Math.floor((py - rows.lanes.y) / LANE)], told = lanes[node];
    const i = first(told, t), best = [told[i - 1], told[i]].filter(at => at !== undefined && Math.abs(T[at] - t) < near)
      .sort((a, b) => Math.abs(T[a] - t) - Math.abs(T[b] - t))[0];
    if (best !== undefined) {
      const same = told.filter(at => Math.abs(T[at] - T[best]) < near / 3).length - 1;
      return { t, open: () => showHistoryEntry(best), head: S.w[best], body: `${D.nodes[node]}, ${seconds(T[best], 6)}` + (same ? `\n${same} more here: zoom in` : "") };
    }
    const incarnation = D.incarnations.find(l => l.node === node && l.from <= t && (l.until < 0 || l.until > t));
    const band = D.bands.find(b => b.node === node && b.from <= t && b.until >= t);
    const fault = band && D.faults[band.fault - 1];
    return { t, head: D.nodes[node], body: `${seconds(t)}\n` + (incarnation ? `process ${incarnation.number}, running since ${seconds(incarnation.from)}` : "not running") + (fault ? `\nfault ${fault.number}: ${fault.what}` : "") };
  }
  return { t };
}

// The details panel.
function showPanel(html) { $("panel").innerHTML = html; $("panel").hidden = !html; draw(); }
// The last fault before an event without a cause in the cluster.
function struck(t) {
  const fault = injected.findLast(fault => fault.at <= t && t - fault.at < 1e7);
  return fault ? ` Fault ${fault.number} (${text(fault.target)}, ${text(fault.what)}) was injected ${span(t - fault.at)} earlier.` : "";
}
function showHistoryEntry(at) {
  chosen = at;
  const steps = chain(at), told = e => toldBy.get(e) ?? -1;
  const line = (e, i) => {
    const node = E.n[e] < 0 ? "" : D.nodes[E.n[e]], sender = D.nodes[E.n[E.c[e]]];
    const how = E.m[e] < 0 ? WAYS[E.w[e]] || "" : E.messages[E.m[e]] + (sender ? " from " + sender : "");
    const other = i === 0 ? -1 : told(e);
    const what = other >= 0 ? `<a data-history="${other}">${text(S.w[other])}</a><br>` : "";
    return `<li class="${i === 0 || other >= 0 ? "told" : ""}">${i === 0 ? `<b>${text(S.w[at])}</b><br>` : what}<span class="soft">${text(node)}, ${seconds(ET[e], 6)}${how ? ", " + text(how) : ""}</span></li>`;
  };
  const lane = lanes[S.n[at]], i = lane.indexOf(at), before = lane[i - 1], after = lane[i + 1];
  const jump = (to, words) => to === undefined ? "" : `<p class="soft">${words} <a class="at" data-history="${to}">${text(S.w[to])}</a></p>`;
  const last = steps[steps.length - 1], end = steps.length ? E.c[last] : -1;
  const note = !steps.length ? "No causes are recorded for this event." : end === -1 ? "First cause: a process start, a fault or other external event." + struck(ET[last])
    : end >= 0 && toldBy.has(last) ? "Click the last event to see its causes." : "Earlier causes are omitted.";
  showPanel(`<h3>${text(D.nodes[S.n[at]])}, ${seconds(T[at], 6)}</h3><p class="soft">${steps.length ? "Its causes, latest first:" : ""}</p>` +
    `<ol class="causes">${steps.map(line).join("") || `<li class="told"><b>${text(S.w[at])}</b></li>`}</ol><p class="soft">${note}</p>` +
    jump(before, "Previous event of this process:") + jump(after, "Next event:"));
}
function showViolation() {
  look(...D.focus);
  if (D.witness >= 0) showHistoryEntry(D.witness);
}
function rest() { chosen = -1; showPanel(""); }

// Mouse and keys.
let dragging = null;
const at = event => { const r = canvas.getBoundingClientRect(); return [event.clientX - r.left, event.clientY - r.top]; };
canvas.addEventListener("pointerdown", event => {
  const [px, py] = at(event);
  canvas.setPointerCapture(event.pointerId);
  dragging = { kind: within("overview", py) ? "move" : "select", from: px, to: px, y: py };
  if (dragging.kind === "move") centre(px);
});
const centre = px => { const t = (px - LEFT) / (width - LEFT - RIGHT) * END, half = (t1 - t0) / 2; look(t - half, t + half); };
canvas.addEventListener("pointermove", event => {
  const [px, py] = at(event);
  if (dragging) { dragging.to = px; if (dragging.kind === "move") centre(px); draw(); return; }
  hovered = under(px, py);
  const tip = $("tip");
  if (hovered && hovered.head) {
    tip.innerHTML = `<b>${text(hovered.head)}</b><div>${text(hovered.body)}</div>`;
    tip.style.display = "block";
    tip.style.left = Math.min(px + 14, width - tip.offsetWidth - 4) + "px"; tip.style.top = py + 18 + "px";
  } else tip.style.display = "none";
  draw();
});
canvas.addEventListener("pointerup", event => {
  if (!dragging) return;
  const { kind, from, to, y } = dragging;
  dragging = null;
  if (kind === "select" && Math.abs(to - from) > 5) look(timeAt(Math.min(from, to)), timeAt(Math.max(from, to)));
  else if (kind === "select") {
    const found = under(from, y);
    if (found) seek(found.t);
    if (found?.open) found.open();
    else rest();
  }
  draw();
});
canvas.addEventListener("pointerleave", () => { hovered = null; $("tip").style.display = "none"; draw(); });
canvas.addEventListener("dblclick", () => look(0, END));
canvas.addEventListener("wheel", event => {
  if (!event.ctrlKey && !event.metaKey && !event.shiftKey) return;
  event.preventDefault();
  const delta = event.deltaY || event.deltaX;
  if (event.shiftKey) { const by = (t1 - t0) * Math.sign(delta) * 0.15; look(t0 + by, t1 + by); } else zoom(delta > 0 ? 1.25 : 0.8, timeAt(at(event)[0]));
}, { passive: false });
canvas.addEventListener("keydown", event => {
  const by = (t1 - t0) * 0.2;
  const keys = { "+": () => zoom(0.6), "=": () => zoom(0.6), "-": () => zoom(1.7), "0": () => look(0, END), Escape: rest,
    ArrowLeft: () => look(t0 - by, t1 - by), ArrowRight: () => look(t0 + by, t1 + by) };
  if (keys[event.key]) { keys[event.key](); event.preventDefault(); }
});
$("in").onclick = () => zoom(0.5);
$("out").onclick = () => zoom(2);
$("all").onclick = () => look(0, END);
$("violation").onclick = showViolation;
$("violation").hidden = !D.violations.length;
$("lanes").hidden = shown.length === D.nodes.length;
$("lanes").onclick = () => { shown = [...D.nodes.keys()]; $("lanes").hidden = true; draw(); };
document.addEventListener("click", event => {
  const link = event.target.closest("[data-history]"), row = event.target.closest("tr[data-from]");
  if (link) {
    const to = Number(link.dataset.history), half = (t1 - t0) / 2;
    if (T[to] < t0 || T[to] > t1) look(T[to] - half, T[to] + half);
    showHistoryEntry(to);
  } else if (row) {
    const from = Number(row.dataset.from), to = Number(row.dataset.to), margin = Math.max((to - from) * 0.6, 2e5);
    look(from - margin, to + margin);
    seek(from);
    canvas.scrollIntoView({ behavior: "smooth", block: "nearest" });
  }
});
listen("time range layout", draw);
// The URL fragment may select an event: #history=17.
addEventListener("DOMContentLoaded", () => {
  const which = location.hash.match(/history=(\d+)/);
  if (which && T[which[1]] !== undefined) showHistoryEntry(Number(which[1]));
});
