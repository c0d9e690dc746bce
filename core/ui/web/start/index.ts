// The first steps: initialize, join, unseal, log in, and choose a namespace.

import "./start.css";

export { Authorize, authorizeTarget } from "./authorize";
export { Callback } from "./callback";
export { setupIsHeld } from "./keys";
export { Login } from "./login";
export { LogoutDialog } from "./logout";
export { Namespaces } from "./namespaces";
export { Setup } from "./setup";
export { logOut } from "./token";
