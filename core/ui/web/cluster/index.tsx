import { Page } from "../parts/page";
export const ClusterPage = () => <Page title="ClusterPage" />;
