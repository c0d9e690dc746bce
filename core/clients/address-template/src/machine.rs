//! The network interfaces of this machine, and their addresses.

use std::{
    fmt,
    fs::File,
    io::{BufRead, BufReader},
};

use getifaddrs::{Interface, InterfaceFlags};
use ipnet::IpNet;

/// The IPv4 routes of this process. Unlike `/proc/net`, this path also exists if systemd hides the
/// rest of `/proc`.
const ROUTES: &str = "/proc/self/net/route";
/// Maximum number of addresses in an error message.
const SHOWN_MAX: usize = 12;

/// One address of a network interface.
#[derive(Clone, Debug)]
pub(crate) struct InterfaceAddress {
    /// Name of the interface.
    pub(crate) name: String,
    pub(crate) flags: InterfaceFlags,
    /// The address with the length of its network prefix.
    pub(crate) network: IpNet,
    /// Whether the default IPv4 route leads through the interface.
    pub(crate) is_default: bool,
}

/// The addresses of a machine, in the order of their interfaces.
pub(crate) struct Machine(pub(crate) Vec<InterfaceAddress>);

impl InterfaceAddress {
    /// Returns `None` for an entry without an IP address. `default` is the default route's interface.
    fn of_interface(interface: &Interface, default: Option<&str>) -> Option<Self> {
        let ip = interface.address.ip_addr()?;
        let mask = interface.address.netmask()?;
        // An address with a label has a name such as `eth0:1`.
        let name = interface.name.split(':').next()?;

        Some(Self {
            name: name.to_owned(),
            flags: interface.flags,
            network: IpNet::with_netmask(ip, mask).ok()?,
            is_default: default == Some(name),
        })
    }

    /// Returns the address with its prefix length, or without it if the network has one address.
    pub(crate) fn text(&self) -> String {
        match self.network.prefix_len() == self.network.max_prefix_len() {
            true => self.network.addr().to_string(),
            false => self.network.to_string(),
        }
    }
}

impl Machine {
    /// Asks the operating system for the addresses and the default route.
    pub(crate) fn read() -> Result<Self, String> {
        let interfaces = getifaddrs::getifaddrs().map_err(|error| {
            format!(
                "cannot list the network interfaces for the template: {error}; let the server open \
                 sockets of the family AF_NETLINK, or write the address itself"
            )
        })?;
        let mut interfaces: Vec<Interface> = interfaces.collect();
        interfaces.sort_by_key(|interface| interface.index);

        let default = default_interface();
        let addresses = interfaces
            .iter()
            .filter_map(|it| InterfaceAddress::of_interface(it, default.as_deref()));
        Ok(Self(addresses.collect()))
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.0.iter().take(SHOWN_MAX).map(|it| format!("{} {}", it.name, it.network));
        f.write_str(&shown.collect::<Vec<_>>().join(", "))?;
        match self.0.len() {
            0 => f.write_str("no address"),
            1..=SHOWN_MAX => Ok(()),
            all => write!(f, ", and {} more", all - SHOWN_MAX),
        }
    }
}

/// Returns the interface of the default route. Linux lists the route with the lowest metric first.
fn default_interface() -> Option<String> {
    let mut routes = BufReader::new(File::open(ROUTES).ok()?).lines().map_while(Result::ok);
    routes.find_map(|route| match route.split_whitespace().collect::<Vec<_>>().as_slice() {
        // The columns are the interface, the destination, five others, and the mask. The default
        // route has zeros for the destination and the mask.
        [name, "00000000", _, _, _, _, _, "00000000", ..] if *name != "*" => {
            Some((*name).to_owned())
        }
        _ => None,
    })
}
