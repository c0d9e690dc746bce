import { Page } from "../parts/page";
export const SecretsPage = () => <Page title="SecretsPage" />;
export const UnwrapPage = () => <Page title="UnwrapPage" />;
