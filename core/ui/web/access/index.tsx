// The pages about access: policies, entities, groups, tokens and leases.

import "./access.css";

export { EntitiesPage, GroupsPage } from "./identities";
export { LeasesPage } from "./leases";
export { PoliciesPage } from "./policies";
export { TokensPage } from "./tokens";
