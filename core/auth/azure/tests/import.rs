//! Tests of the renewal of imported tokens. A renewal does not call Azure.

use logical::Login;
use sdk::{Data, testing::Kit};
use serde_json::json;

#[tokio::test]
async fn a_renewal_checks_all_bounds_but_groups_and_locations() {
    let role = json!({
        "bound_service_principal_ids": "one", "bound_group_ids": "g", "bound_locations": "eastus",
        "bound_subscription_ids": "sub", "bound_resource_groups": "prod", "bound_scale_sets": "web",
    });
    let metadata: Data = serde_json::from_value(json!({
        "role": "r", "subscription_id": "sub", "resource_group_name": "prod", "vmss_name": "web",
    }))
    .unwrap();
    let internal = auth_azure::import::session("R", "one", &metadata).unwrap();
    let (mut kit, login) = (Kit::new(auth_azure::open()), Login { internal, ..Login::default() });
    for field in role.as_object().unwrap().keys() {
        kit.write("role/r", role.clone()).await.unwrap();
        kit.renew_login("login", &login).await.unwrap();
        kit.write("role/r", json!({ field: "other" })).await.unwrap();
        let is_renewed = kit.renew_login("login", &login).await.is_ok();
        assert_eq!(
            is_renewed,
            matches!(field.as_str(), "bound_group_ids" | "bound_locations"),
            "{field}"
        );
    }
}
