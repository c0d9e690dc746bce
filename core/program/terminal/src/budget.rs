//! Limits the memory for the values that a command parses from its input.
//!
//! The size of the input is no such limit: a parsed value needs up to 100 times the bytes of its text.

/// Maximum memory for parsed values, without their texts. A command then fits into 512 MiB. A server
/// with default limits accepts fewer values in one request.
const VALUES_BYTES_MAX: usize = 160 << 20;

/// Memory for a value or a key in a container that grows, including what a command derives from it.
const VALUE_BYTES: usize = 160;
/// Memory that the first member of an object allocates.
const OBJECT_BYTES: usize = 640;
/// Number of keys and values, counted separately, that fit into an object's first allocation.
const OBJECT_PLACES: usize = 22;
/// Memory for a key or value that fits into its object's first allocation. Only its text needs
/// more.
const TEXT_BYTES: usize = 32;

/// The estimated memory of the values so far. Each method fails if the values exceed the limit.
#[derive(Debug, Default)]
pub struct Budget {
    bytes: usize,
    /// Whether the count restarts after each object that is a member of the outermost object.
    is_per_member: bool,
}

impl Budget {
    /// Returns a budget that limits each object within the outermost object separately. Such a text
    /// may be a folder of secrets, each of which becomes its own request.
    pub fn per_member() -> Self {
        Self { bytes: 0, is_per_member: true }
    }

    /// Counts a key with a text as its value.
    pub fn add_pair(&mut self) -> Result<(), String> {
        self.add(2 * VALUE_BYTES)
    }

    /// Counts the values of a JSON text. Call it before the parser, which also checks the syntax.
    ///
    /// The scan builds no values. It counts the brackets, commas and colons outside strings,
    /// because each of them begins a key or a value.
    pub fn add_json(&mut self, text: &str) -> Result<(), String> {
        let mut is_in_string = false;
        // The number of keys and values that still fit into the current object's first allocation.
        let mut free_places = 0;
        let mut depth = 0_usize;
        let mut bytes = text.bytes();

        while let Some(byte) = bytes.next() {
            match byte {
                b'"' => is_in_string = !is_in_string,
                b'\\' => drop(bytes.next()),
                _ if is_in_string => {}
                b',' | b':' if free_places > 0 => {
                    free_places -= 1;
                    self.add(TEXT_BYTES)?;
                }
                b',' | b':' => self.add(VALUE_BYTES)?,
                b'[' => {
                    depth += 1;
                    free_places = 0;
                    self.add(VALUE_BYTES)?;
                }
                b'{' => {
                    depth += 1;
                    free_places = OBJECT_PLACES - 1;
                    self.add(OBJECT_BYTES + TEXT_BYTES)?;
                }
                b']' => depth = depth.saturating_sub(1),
                b'}' => {
                    depth = depth.saturating_sub(1);
                    free_places = 0;
                    if depth == 1 && self.is_per_member {
                        self.bytes = 0;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn add(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        if self.bytes <= VALUES_BYTES_MAX {
            return Ok(());
        }

        Err(format!(
            "too many values, which need more than {} MiB of memory; split the file",
            VALUES_BYTES_MAX >> 20
        ))
    }
}
