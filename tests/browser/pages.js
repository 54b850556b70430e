// The pages in a real browser. `.ci/browser` runs this file.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";
import { chromium } from "playwright-core";

const browser = await chromium.launch({ executablePath: process.env.CHROME });
after(() => browser.close());

// The arguments of each page, and the exit code of its command.
const RUNS = {
  "word-count": ["run word-count --set input.words.count=8000", 0],
  sql: ["run shop.sql", 0],
  large: ["run word-count --set input.words.count=8000 --set cluster.workers=200 --set topology.max-parallelism=256 --set topology.parallelism.count=200", 0],
  failed: ["run shop.sql --bug retraction-ignored", 1],
  long: ["run word-count --set input.words.count=150 --set input.rate=2/min --set checkpoint.interval=5min", 0],
};
const FOLDERS = {
  compare: ["sweep word-count --recovery checkpoints,changelog,micro-batches --seeds 6 --set input.words.count=8000", 0],
  campaign: ["campaign storm --bug zombie-accepted --seeds 2 --no-shrink", 1],
  sweep: ["sweep word-count --vary checkpoint.interval=1s,2s --seeds 2 --set input.words.count=8000", 0],
};

function run(words, code, binary = process.env.STORMGLASS) {
  const { status, stderr } = spawnSync(binary, words.split(" "), { encoding: "utf8" });
  assert.equal(status, code, stderr);
}

// Runs in the page: lists the boxes that cover each other, that leave the page, or that cut text.
function overlaps() {
  const boxes = "h1, h2, h3, .command, .facts div, #player > *, .bar > *, .card, .tag, #processes, #drawing, aside, .uplot, .key span, .scroll, figure";
  const found = [], name = box => `${box.tagName} ${box.className} "${box.textContent.slice(0, 30)}"`;
  for (const group of [`:is(${boxes}):not(dialog *)`, "#processes > div", "dialog li > *"]) {
    const all = [...document.querySelectorAll(group)].filter(box => box.checkVisibility()).map(box => [box, box.getBoundingClientRect()]);
    all.forEach(([one, a], at) => all.slice(0, at).forEach(([other, b]) => {
      const shared = Math.min(a.right - b.left, b.right - a.left, a.bottom - b.top, b.bottom - a.top);
      if (shared > 1 && !other.contains(one)) found.push(`${name(one)} covers ${name(other)}`);
    }));
  }
  for (const box of document.querySelectorAll("html, .card p, .chart, dialog[open]")) {
    if (box.scrollWidth > box.clientWidth + 1) found.push(name(box) + " is too wide");
  }
  return found;
}

// Runs in the page: lists the symbols of the timeline that its legend lacks.
function unexplainedMarks() {
  const explained = [...document.querySelectorAll("#marks b")].map(mark => mark.textContent);
  return document.getElementById("drawing") ? [...new Set(S.s)].filter(symbol => !explained.includes(symbol)) : [];
}

// Runs in the page: returns the opacities, from 0 to 255, of a column of a chart's pixels. Of the
// columns near time `t` it takes the faintest, to avoid the lines of the grid.
async function chartColumn([title, t]) {
  await new Promise(requestAnimationFrame);
  const chart = [...document.querySelectorAll(".chart")].find(chart => chart.firstChild.textContent === title);
  const canvas = chart.querySelector("canvas"), { offsetLeft, offsetTop, offsetWidth, offsetHeight } = chart.querySelector(".u-over");
  const column = px => [...canvas.getContext("2d").getImageData(px, offsetTop, 1, offsetHeight).data].filter((_, at) => at % 4 === 3);
  const px = Math.round(offsetLeft + (t - t0) / (t1 - t0) * offsetWidth), sum = values => values.reduce((a, b) => a + b);
  return [column(px - 1), column(px + 2)].sort((a, b) => sum(a) - sum(b))[0];
}

// Opens a page in each size and scheme. It must log no error, and ask for nothing but files.
async function inEachView(name, file, use) {
  for (const width of [1400, 400]) for (const colorScheme of ["light", "dark"]) {
    const page = await browser.newPage({ viewport: { width, height: 900 }, colorScheme }), errors = [];
    page.on("pageerror", error => errors.push(error.stack));
    page.on("console", message => message.type() === "error" && errors.push(message.text()));
    page.on("request", request => request.url().startsWith("file:") || errors.push(request.url()));
    await page.goto(pathToFileURL(file).href);
    const check = async (part, fullPage) => {
      await page.evaluate(() => scrollTo(0, 0));
      await page.screenshot({ path: `${name}${part}-${width}-${colorScheme}.png`, fullPage });
      assert.deepEqual([...errors, ...await page.evaluate(overlaps)], [], `${width} pixels, ${colorScheme}`);
    };
    await check("", true);
    assert.deepEqual(await page.evaluate(unexplainedMarks), []);
    await use(page, check);
    assert.deepEqual(errors, []);
    await page.close();
  }
}

for (const [name, [words, code]] of Object.entries(RUNS)) test(name, async () => {
  run(`${words} --html ${name}.html`, code);
  await inEachView(name, name + ".html", async (page, check) => {
    const data = JSON.parse(await page.textContent("#data")), slide = t => page.fill("#slider", String(t));
    const views = () => page.evaluate(async () => {
      await new Promise(requestAnimationFrame);
      return [$("graph").textContent, $("processes").textContent, $("drawing").toDataURL()];
    });
    assert.equal(await page.locator(".card").count(), data.job.components.length);
    await slide(0);
    const first = await views();
    await slide(data.end);
    (await views()).forEach((view, at) => assert.notEqual(view, first[at], "the slider moves each view"));

    const { triggered, parts } = data.checkpoints.find(one => one.bytes);
    await slide(triggered + Math.max(...parts.map(part => part[2])) - 1);
    assert.ok(await page.locator(".barrier:visible").count(), "a barrier travels");
    await slide(data.incarnations.find(incarnation => incarnation.until >= 0 && data.nodes[incarnation.node].startsWith("worker")).until);
    assert.ok(await page.locator("#processes .down").count(), "a worker is down");

    await slide(0);
    await page.click("#play");
    await page.waitForFunction(() => $("slider").value > 0);
    await page.click("#play");

    await page.click("tr[data-lineage] td");
    assert.match(await page.textContent("dialog[open]"), /arrives.*reads.*executes/s);
    await check("-lineage", false);
    const at = await page.getAttribute("dialog li:last-child", "data-at");
    await page.click("dialog li:last-child");
    assert.ok(Math.abs(await page.inputValue("#slider") - at) <= 1, "a line moves the slider");

    await page.evaluate(() => showHistoryEntry(S.w.findIndex(words => words.includes(" complete, "))));
    assert.ok(await page.locator("ol.causes li").count() > 2, "an event has its causes");
  });
});

for (const [name, [words, code]] of Object.entries(FOLDERS)) test(name, async () => {
  rmSync(name, { recursive: true, force: true });
  run(`${words} --out ${name}`, code);
  await inEachView(name, name + "/index.html", async page => {
    if (name !== "campaign") return assert.ok((await page.locator("figure svg").boundingBox()).width > 800, "the figure can be read");
    const result = name => page.locator("#obligations-0 tr", { has: page.locator(`td:text-is("${name}")`) }).locator("td").nth(1).textContent();
    assert.deepEqual([await result("fencing"), await result("faults"), await result("progress")], ["failed", "passed", "passed"]);
    const shades = await page.locator("#heat-0 tbody td.n").evaluateAll(cells => cells.map(cell => [cell.textContent !== "", getComputedStyle(cell).backgroundColor !== "rgba(0, 0, 0, 0)"]));
    assert.ok(shades.some(([hasFaults]) => hasFaults) && shades.every(([hasFaults, isShaded]) => hasFaults === isShaded), "a cell is shaded if it has faults");
    await page.click("#failures a");
    await page.waitForSelector("#violations");
  });
});

test("partition", async () => {
  const fault = 'fault=[{at="4s",partition={who="leader",shape="halves",for="7s"}},{at="14s",crash={who="leader",down="5s"}}]';
  run(`run failover --set input.csv.limit=1000 --set input.rate=50/s --set ${fault} --html partition.html`, 0);
  await inEachView("partition", "partition.html", async (page, check) => {
    const { leaders, nodes } = JSON.parse(await page.textContent("#data"));
    const stateAt = async t => { await page.fill("#slider", String(t)); return page.textContent("#cluster-state"); };
    for (const [node, term, from] of leaders) assert.match(await stateAt(from), new RegExp(`${nodes[node]} is the Raft leader of term ${term}`));
    assert.equal(await stateAt(14.001e6), "There is no Raft leader.");
    assert.match(await stateAt(9e6), /Fault 1 separates .+ from /);
    assert.equal(await page.locator(".badges span", { hasText: "side" }).count(), nodes.length);
    await check("-sides", true);
  });
});

test("outage", async () => {
  // Two faults overlap from 20 s to 30 s, and there is no output from 15 s to 40 s.
  const fault = 'fault=[{at="15s",pause={who="sink-system",for="25s"}},{at="20s",pause={who="store",for="10s"}}]';
  run(`run word-count --set input.words.count=3000 --set input.rate=50/s --set ${fault} --html outage.html`, 0);
  await inEachView("outage", "outage.html", async page => {
    const column = (title, seconds) => page.evaluate(chartColumn, [title, seconds * 1e6]);
    for (const range of [[0, 60e6], [22e6, 50e6]]) {
      await page.evaluate(range => look(...range), range);
      for (const title of await page.locator(".chart h3").allTextContents()) {
        const shade = async seconds => Math.min(...await column(title, seconds));
        assert.ok(await shade(35) > 0, `${title} is shaded during a fault`);
        assert.equal(await shade(25), await shade(35), `${title} is no darker during two faults`);
        assert.equal(await shade(47), 0, `${title} is not shaded after the faults`);
      }
    }
    // Without the grid, nothing but a series is opaque.
    await page.evaluate(() => { root.style.setProperty("--line", "transparent"); look(0, END); });
    assert.ok(Math.max(...await column("Lag", 27)) > 128, "a line is found");
    assert.ok(Math.max(...await column("Latency", 27)) < 128, "no line crosses the gap");
  });
});

test("many faults", async () => {
  const actions = ['pause={who="worker",for="3s"}', 'crash={who="worker"}', 'isolate={who="store",for="2s"}', 'pause={who="broker",for="4s"}'];
  const faults = Array.from({ length: 55 }, (_, at) => `{at="${13000 + at * 200}ms",${actions[at % actions.length]}}`);
  run(`run word-count --set input.words.count=3000 --set input.rate=50/s --set fault=[${faults}] --html many.html`, 0);
  await inEachView("many", "many.html", async page => {
    const markers = await page.evaluate(() => markers.map(({ px, row, faults }) => ({ x: px, y: markerY(row), numbers: faults.map(fault => fault.number) })));
    assert.equal(new Set(markers.flatMap(marker => marker.numbers)).size, 55, "each fault has a marker");
    markers.forEach((one, at) => markers.slice(0, at).forEach(other =>
      assert.ok(Math.hypot(one.x - other.x, one.y - other.y) > 17, `${one.numbers} covers ${other.numbers}`)));
    for (const { x, y, numbers } of [markers[0], markers.find(marker => marker.numbers.length > 1) ?? markers.at(-1)]) {
      await page.hover("#drawing", { position: { x, y } });
      for (const number of numbers) assert.match(await page.textContent("#tip"), new RegExp(`fault ${number}: `));
    }
  });
});

test("protocol", async () => {
  run("run --bug no-sync --html protocol.html", 1, process.env.PROTOCOL);
  await inEachView("protocol", "protocol.html", async page => {
    assert.equal(await page.textContent("h1 code"), "linearizable");
    assert.ok(await page.locator("ol.causes li").count() > 2, "the failure has its causes");
    await page.locator("#causes tr", { hasText: "crash-machine" }).first().click();
    assert.ok(await page.locator("#processes .down").count(), "a line moves the slider");
  });
});
