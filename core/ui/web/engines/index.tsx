import { Page } from "../parts/page";
export const AuthPage = () => <Page title="AuthPage" />;
export const EnginesPage = () => <Page title="EnginesPage" />;
