// Starts the page. Trunk would put this into the document itself, where the Content-Security-Policy of `quorate serve`
// allows no script.

// The theme comes first, so that the page never shows the other one. The page keeps it under the same name.
try {
  const theme = localStorage.getItem("quorate.theme");
  if (theme === "light" || theme === "dark") document.documentElement.dataset.theme = theme;
} catch {
  // A browser that keeps nothing for this page has the theme of the system.
}

// The document names the program: a node that serves its dashboard names another one than for the playground.
const program = document.querySelector('link[rel="modulepreload"]').href;
const isLive = "live" in document.documentElement.dataset;
const started = new Set();
async function start(module) {
  if (started.has(module)) return;
  started.add(module);
  const { default: init } = await import(module);
  await init();
}

// The start page is plain HTML, so it is shown or hidden before the program has loaded.
const route = () => {
  const isEmbedded = new URLSearchParams(location.search).get("embed") === "1";
  const isStart = !isEmbedded && ["", "#demos"].includes(location.hash);
  document.documentElement.dataset.route = isStart ? "start" : "app";
  // Labs and grading are a program of their own, which the other pages need not download.
  const isLabs = !isLive && /^#(lab=|grade$)/.test(location.hash);
  document.getElementById("labs")?.toggleAttribute("hidden", !isLabs);
  start(isLabs ? "./labs.js" : program);
  if (location.hash === "#demos") document.getElementById("demos")?.scrollIntoView();
  else scrollTo(0, 0);
};
route();
addEventListener("hashchange", route);

// The start page's simulator loads beside the program, which takes it over with the events that it has missed.
if (document.documentElement.dataset.route === "start" && !isLive) {
  const worker = new Worker("./worker_loader.js", { type: "module" });
  const missed = [];
  worker.onmessage = ({ data }) => missed.push(new MessageEvent("message", { data }));
  worker.onerror = () => missed.push(new Event("error"));
  window["./worker_loader.js"] = () => {
    delete window["./worker_loader.js"];
    queueMicrotask(() => missed.forEach((event) => worker.dispatchEvent(event)));
    return worker;
  };
}
