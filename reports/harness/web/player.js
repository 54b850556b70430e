"use strict";
// Shared core of a run's HTML report: the embedded data, number formats, and the playback clock
// that all views follow. Times are microseconds since the start of the run.
const $ = id => document.getElementById(id);
// `D` is the embedded data, which `TimelineData` in html/player.rs describes.
const D = JSON.parse($("data").textContent), END = Math.max(D.end, 1);
const root = document.documentElement;
if (/^#(dark|light)\b/.test(location.hash)) root.dataset.theme = location.hash.match(/dark|light/)[0];

// Decodes a delta-encoded column.
const unrolled = deltas => { let sum = 0; return deltas.map(delta => sum += delta); };
// Times of a long run are in minutes and hours.
function seconds(t, digits = 3) {
  const all = Number((t / 1e6).toFixed(digits));
  if (END < 6e8 && t < 6e8 || all < 60) return all.toFixed(digits) + " s";
  const parts = [[Math.floor(all / 3600), " h", 0], [Math.floor(all / 60) % 60, " min", 0], [all % 60, " s", digits]];
  return parts.filter(([n]) => n > 0).map(([n, unit, digits]) => n.toFixed(digits) + unit).join(" ");
}
const short = n => Number(n.toPrecision(3)).toLocaleString("en");
const scaled = (n, units) => { const [one, name] = units.find(([one]) => n >= one) ?? units.at(-1); return short(n / one) + name; };
const span = us => us ? scaled(us, [[3.6e9, " h"], [6e7, " min"], [1e6, " s"], [1e3, " ms"], [1, " µs"]]) : "0";
const bytes = n => scaled(n, [[1e9, " GB"], [1e6, " MB"], [1e3, " kB"], [1, " B"]]);
const count = n => Math.round(n).toLocaleString("en");
// Escapes a value for HTML.
const text = value => String(value).replace(/[&<>"]/g, c => "&#" + c.charCodeAt(0) + ";");
const colour = name => getComputedStyle(root).getPropertyValue("--" + name).trim();
// Round distances between the ticks of a time axis.
const TIME_STEPS = [...[1, 10, 100, 1e3, 1e4, 1e5, 1e6].flatMap(n => [n, 2 * n, 5 * n]),
  ...[10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21600, 43200].map(s => s * 1e6),
  ...[1, 2, 5, 10, 30, 100, 365, 3650].map(days => days * 864e8)];
const tickText = (t, step) => seconds(t, Math.max(0, 6 - Math.floor(Math.log10(step) + 1e-9)));

// Creates an element. Strings among the children become text, never markup.
function element(tag, attributes = {}, ...children) {
  const made = ["svg", "path", "circle"].includes(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
}

// Views listen for "time" (the slider), "range" (the zoom) and "layout" (size or colours).
const views = new EventTarget(), tell = name => views.dispatchEvent(new Event(name));
const listen = (names, act) => names.split(" ").forEach(name => views.addEventListener(name, act));
// `now` is the time of the slider, and `t0` to `t1` the visible range.
let now = 0, t0 = 0, t1 = END;
// Sets the visible range, within the run and at least 200 microseconds long.
function look(from, to) {
  const length = Math.min(Math.max(to - from, 200), END);
  t0 = Math.min(Math.max((from + to - length) / 2, 0), END - length); t1 = t0 + length;
  tell("range");
}
// Moves the slider, and pans the visible range if the time is outside it.
function seek(t) {
  now = Math.min(Math.max(t, 0), END);
  $("slider").value = now; $("now").textContent = $("slider").ariaValueText = seconds(now);
  if (now < t0 || now > t1) look(now - (t1 - t0) / 2, now + (t1 - t0) / 2);
  tell("time");
}

// Playing shows the visible range in PLAY_MS. An interval of `slowMotion` takes at least SLOW_MS,
// unless another one has just been shown.
const PLAY_MS = 20000, SLOW_MS = 1200, slowMotion = [];
let playing = null;
function play(on) {
  cancelAnimationFrame(playing); playing = null;
  $("play").textContent = on ? "pause" : "play";
  if (!on) return;
  if (now >= END) seek(0);
  let last, slowUntil = -Infinity, slow;
  const frame = wall => {
    const elapsed = Math.min(wall - (last ?? wall), 100), step = elapsed * (t1 - t0) / PLAY_MS;
    last = wall;
    if (slow && (now >= slow[1] || now < slow[0])) [slow, slowUntil] = [undefined, wall];
    if (wall > slowUntil + SLOW_MS) slow ??= slowMotion.find(([from, to]) => from <= now + step && now < to && from < to);
    seek(slow ? Math.max(now, slow[0]) + Math.min(step, elapsed * (slow[1] - slow[0]) / SLOW_MS) : now + step);
    if (now < END) playing = requestAnimationFrame(frame); else play(false);
  };
  playing = requestAnimationFrame(frame);
}
$("slider").max = END;
$("slider").oninput = () => seek(Number($("slider").value));
$("slider").onkeydown = event => {
  const sign = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 }[event.key];
  if (sign) { seek(now + sign * (t1 - t0) / 200); event.preventDefault(); }
};
$("play").onclick = () => play(playing === null);
$("theme").onclick = () => {
  const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = dark ? "light" : "dark"; tell("layout");
};
if ($("copy")) $("copy").onclick = () => navigator.clipboard?.writeText($("repeat").textContent).then(() => { $("copy").textContent = "copied"; });
addEventListener("keydown", event => { if (event.key === "Enter" && event.target.matches("tr, li")) { event.preventDefault(); event.target.click(); } });
addEventListener("resize", () => tell("layout"));
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => tell("layout"));

// The processes of the cluster. Other views may put elements into `.load`.
const processes = D.nodes.map(name => element("div", {}, element("b", {}, name), element("small"), element("div", { class: "load" })));
$("processes").append(...processes);
$("processes").classList.toggle("many", processes.length > 40);
listen("time", () => {
  const up = new Set(D.incarnations.filter(incarnation => incarnation.from <= now && (incarnation.until < 0 || now < incarnation.until)).map(incarnation => incarnation.node));
  const started = new Set(D.incarnations.filter(incarnation => incarnation.from <= now).map(incarnation => incarnation.node));
  const faults = new Map(D.bands.filter(band => band.from <= now && now <= band.until).map(band => [band.node, D.faults[band.fault - 1].what]));
  processes.forEach((box, node) => {
    box.className = up.has(node) ? faults.has(node) ? "harmed" : "" : started.has(node) ? "down" : "unborn";
    box.children[1].textContent = box.title = box.className === "down" ? "down" : faults.get(node) ?? "";
  });
  $("cluster-note").textContent = `${processes.filter((_, node) => up.has(node)).length} of ${processes.length} processes are up`;
});

// Shades the time in which any of the `bands` is active. `x` converts a time to a position on the
// canvas. A fault without a duration is a thin line.
function shadeFaults(pen, x, top, bottom, bands = D.bands, alpha = 0.18) {
  // One path, so that overlapping faults are no darker than a single one.
  const periods = new Path2D();
  for (const { from, until } of bands) if (from <= t1 && until >= t0) {
    const left = x(Math.max(from, t0));
    periods.rect(left, top, Math.max(x(Math.min(until, t1)) - left, 3), bottom - top);
  }
  pen.save(); pen.fillStyle = colour("fault"); pen.globalAlpha = alpha; pen.fill(periods); pen.restore();
}

// Adds a chart that follows the slider and the zoom. Series without data are left out, and so is a
// chart without series. A series has a label, values, a colour, and optionally a dash. A line
// ends at a null value. A `sparse` series has many of these, so its values are also drawn as dots.
function chart(title, times, series, show, { tick = show, steps, fromZero = true, size = 64 } = {}) {
  series = series.filter(one => one.values.some(value => fromZero ? value : value !== null));
  if (!series.length) return;
  const box = element("div", { class: "chart" }, element("h3", {}, title)), cursor = element("i", { class: "cursor" });
  const values = series.map(() => element("b"));
  const legend = element("div", { class: "key" }, ...series.map((one, at) =>
    element("span", {}, element("i", { class: one.dash ? "dashed" : "", style: `background:var(--${one.colour})` }), one.label + " ", values[at])));
  $("charts").append(box);
  const read = index => series.forEach((one, at) => {
    const value = one.sparse ? one.values.findLast((value, before) => before <= index && value) : one.values[index];
    values[at].textContent = value == null ? "" : show(value);
  });
  const line = { stroke: () => colour("line"), width: 1 }, axis = { stroke: () => colour("soft"), grid: line, ticks: { ...line, size: 4 }, font: "11px system-ui, sans-serif" };
  const follow = plot => { cursor.style.left = (now - t0) / (t1 - t0) * 100 + "%"; cursor.hidden = now < t0 || now > t1; read(plot.cursor.idx ?? times.findLastIndex(t => t <= now)); };
  const shade = ({ ctx, bbox }) => shadeFaults(ctx, t => bbox.left + (t - t0) / (t1 - t0) * bbox.width, bbox.top, bbox.top + bbox.height);
  const plot = new uPlot({
    width: 300, height: 170, legend: { show: false }, padding: [8, 24, 0, 0], cursor: { y: false, drag: { setScale: false } },
    scales: { x: { time: false, range: () => [t0, t1] }, y: { range: (_, min, max) => fromZero ? [0, max * 1.05 || 1] : [min - (max - min) * 0.05 - 1, max + (max - min) * 0.05 + 1] } },
    axes: [{ ...axis, size: 26, space: END < 6e8 ? 50 : 80, incrs: TIME_STEPS, values: (_, ticks, __, ___, step) => ticks.map(t => tickText(t, step)) },
      { ...axis, size, space: 24, ...steps && { incrs: steps }, values: (_, ticks, __, ___, step) => ticks.map(value => tick(value, step)) }],
    series: [{}, ...series.map(one => ({ stroke: () => colour(one.colour), width: 1.75, dash: one.dash, points: { show: !!one.sparse, size: 4, fill: () => colour(one.colour) } }))],
    hooks: { drawClear: [shade], setCursor: [follow], setSelect: [({ select: { left, width } }) => {
      if (width > 5) look(plot.posToVal(left, "x"), plot.posToVal(left + width, "x"));
      plot.setSelect({ width: 0, height: 0 }, false);
    }] },
  }, [times, ...series.map(one => one.values)], box);
  plot.over.append(cursor); box.append(legend);
  plot.over.ondblclick = () => look(0, END);
  listen("time range", () => follow(plot));
  listen("range", () => plot.setScale("x", { min: t0, max: t1 }));
  listen("layout", () => plot.setSize({ width: box.clientWidth, height: 170 }));
}

// The URL fragment may select a range or an instant: #at=12.5s..13s, #now=12.7s.
addEventListener("DOMContentLoaded", () => {
  const range = location.hash.match(/at=([\d.]+)s\.\.([\d.]+)s/), instant = location.hash.match(/now=([\d.]+)s/);
  tell("layout");
  if (range) look(range[1] * 1e6, range[2] * 1e6); else if (D.focus) showViolation();
  seek(instant ? instant[1] * 1e6 : !range && D.focus ? D.violations[0].at : (t0 + t1) / 2);
});
