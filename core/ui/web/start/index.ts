import { session } from "../lib/session";
import { Store } from "../lib/store";
export const setupIsHeld = new Store(false);
export const logOut = async (): Promise<void> => session.set(undefined);
export const Setup = () => null;
export const Login = () => null;
export const Callback = () => null;
export const Namespaces = () => null;
