import { Page } from "../parts/page";
export const EntitiesPage = () => <Page title="EntitiesPage" />;
export const GroupsPage = () => <Page title="GroupsPage" />;
export const LeasesPage = () => <Page title="LeasesPage" />;
export const PoliciesPage = () => <Page title="PoliciesPage" />;
export const TokensPage = () => <Page title="TokensPage" />;
