// Starts the UI. The shared style sheets come first, so that those of the pages can override them.

import "./style/theme.css";
import "./style/base.css";
import "./style/controls.css";
import "./style/content.css";
import { render } from "preact";
import { App } from "./app";
import { browserKeepsDigits } from "./lib/json";
import { watchStatus } from "./lib/status";
import { Toasts } from "./parts/notice";

if (browserKeepsDigits) void watchStatus();
render(
  <>
    <App />
    <Toasts />
  </>,
  document.body.appendChild(document.createElement("div")),
);
