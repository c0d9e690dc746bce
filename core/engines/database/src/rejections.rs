//! The new passwords of static roles that a database has rejected.
//!
//! A failed task stores nothing, so it leaves its rejection here. The periodic work then plans
//! another rotation, which generates a new password. After a restart, the task finds out again.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use parking_lot::Mutex;
use sdk::{Error, Result, Sensitive, View};

use crate::{after, rotation::STATIC_ROLES};

/// Time from a rejection to the rotation with a new password.
const PAUSE: Duration = Duration::from_secs(10);

/// The last rejection of each static role of a mount.
#[derive(Default)]
pub(crate) struct Rejections(Mutex<BTreeMap<String, Rejection>>);

struct Rejection {
    password: Sensitive,
    error: Error,
    time: Timestamp,
}

impl Rejections {
    pub(crate) fn record(&self, role: &str, password: &Sensitive, error: &Error, time: Timestamp) {
        let rejection =
            Rejection { password: password.clone(), error: error.without_cause(), time };
        self.0.lock().insert(role.to_owned(), rejection);
    }

    /// Fails with the error of the database if it has rejected this password of the role.
    pub(crate) fn check(&self, role: &str, password: &Sensitive) -> Result<()> {
        match self.0.lock().get(role) {
            Some(rejection) if rejection.password == *password => {
                Err(rejection.error.without_cause())
            }
            _ => Ok(()),
        }
    }

    /// Plans a rotation for at most `count_max` roles whose new password is rejected, and returns
    /// their number.
    pub(crate) async fn plan_rotations(&self, view: &dyn View, count_max: usize) -> Result<usize> {
        let all: Vec<_> = {
            let rejections = self.0.lock();
            rejections
                .iter()
                .map(|(name, it)| (name.clone(), it.password.clone(), it.time))
                .collect()
        };

        let mut count = 0;
        for (name, password, time) in all {
            // A commit can check only a few reads, so only the roles that will change are read.
            let seen = STATIC_ROLES.get(&logical::PeekView(view), &name).await;
            let seen = Error::unless_damaged(seen)?.flatten();
            let Some(seen) = seen.filter(|role| role.next_password.as_ref() == Some(&password))
            else {
                self.0.lock().retain(|_, rejection| rejection.password != password);
                continue;
            };
            if seen.is_planned() || count == count_max {
                continue;
            }

            count += 1;
            if let Some(mut role) = STATIC_ROLES.get(view, &name).await?
                && role.next_password == Some(password)
            {
                role.set_due(view, &name, Some(after(time, PAUSE)))?;
                STATIC_ROLES.put(view, &name, &role)?;
            }
        }
        Ok(count)
    }
}
