//! Temporary file systems that are small or read-only, or that lose their power.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use tempfile::TempDir;

/// Bytes per write when a file system is filled.
const CHUNK_BYTES: usize = 64 << 10;
/// Name of the file with the image of an ext4 file system.
const IMAGE: &str = "image";
/// Calls the ioctl `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`, as the kernel's own tests
/// of power failures do. The file system then writes neither its cache nor its journal.
const SHUTDOWN: &str = "import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587d, struct.pack('I', 2))";

/// An in-memory file system in a temporary folder. It is unmounted on drop.
pub(crate) struct Disk {
    folder: TempDir,
    /// The file system that holds the image of an ext4 file system.
    backing: Option<Box<Self>>,
}

impl Disk {
    /// Mounts a file system with these options. Returns `None` and prints a note if the user has no
    /// permission to mount.
    pub(crate) fn mount(options: &str) -> Option<Self> {
        let folder = TempDir::new().unwrap();
        let mut command = Command::new("mount");
        command.args(["-t", "tmpfs", "-o", options, "strongroom-test"]).arg(folder.path());
        match command.stderr(Stdio::null()).status() {
            Ok(status) if status.success() => Some(Self { folder, backing: None }),
            _ => {
                testkit::skip("this user may not mount a file system; run the test as root");
                None
            }
        }
    }

    /// Mounts an ext4 file system of this size, such as `400M`, whose power can fail. Returns `None`
    /// and prints a note if the user has no permission, or the machine has no loop devices.
    pub(crate) fn ext4(size: &str) -> Option<Self> {
        let backing = Self::mount("size=50%")?;
        let mut format = Command::new("mkfs.ext4");
        format.args(["-q", "-m0", "-b4096"]).arg(backing.path().join(IMAGE)).arg(size);
        let disk = Self { folder: TempDir::new().unwrap(), backing: Some(Box::new(backing)) };
        if succeeds(&mut format) && disk.mount_image() {
            return Some(disk);
        }
        testkit::skip("this machine cannot mount an image of ext4");
        None
    }

    fn mount_image(&self) -> bool {
        succeeds(Command::new("mount").args(["-o", "loop"]).arg(self.image()).arg(self.path()))
    }

    fn image(&self) -> PathBuf {
        self.backing.as_ref().expect("the disk has no image").path().join(IMAGE)
    }

    /// Drops all changes of an ext4 file system that were not synced, and mounts it again. No
    /// process may have one of its files open.
    pub(crate) fn cut_power(&self) {
        assert!(succeeds(Command::new("python3").args(["-c", SHUTDOWN]).arg(self.path())));
        assert!(succeeds(Command::new("umount").arg(self.path())));
        // The mount namespace of another test can keep the stopped file system, and `mount` would
        // return that one for the same file.
        let (image, copy) = (self.image(), self.image().with_extension("copy"));
        assert!(succeeds(Command::new("cp").arg("--sparse=always").args([&image, &copy])));
        fs::rename(copy, image).unwrap();
        assert!(self.mount_image());
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Fills the test file system with empty files, and leaves room for only `files` more files or
    /// folders.
    pub(crate) fn leave_room_for(&self, files: usize) {
        let mut made = Vec::new();
        loop {
            let path = self.path().join(format!("file-{}", made.len()));
            match fs::File::create_new(&path) {
                Ok(_) => made.push(path),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => made.push(path),
                Err(error) if error.kind() == io::ErrorKind::StorageFull => break,
                Err(error) => panic!("{error}"),
            }
        }
        for path in made.iter().rev().take(files) {
            fs::remove_file(path).unwrap();
        }
    }

    /// Extends the file of [`fill`](Self::fill) until only this space is free.
    pub(crate) fn leave_bytes(&self, free: u64) -> Filler {
        let stat = Command::new("stat").args(["-fc", "%a %S"]).arg(self.path()).output().unwrap();
        let factors = str::from_utf8(&stat.stdout).unwrap().split_whitespace();
        let present: u64 = factors.map(|it| it.parse::<u64>().unwrap()).product();
        let surplus = present.saturating_sub(free);
        let path = self.path().join("filler");
        let mut file = fs::File::options().create(true).append(true).open(&path).unwrap();
        // The server may take some of the space first.
        io::copy(&mut io::Read::take(io::repeat(0), surplus), &mut file).ok();
        Filler { path }
    }

    /// Fills the file system completely. A further call also fills the space that has become free.
    pub(crate) fn fill(&self) -> Filler {
        let path = self.path().join("filler");
        let mut file = fs::File::options().create(true).append(true).open(&path).unwrap();
        let mut chunk = vec![0; CHUNK_BYTES];
        while !chunk.is_empty() {
            match file.write_all(&chunk) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    chunk.truncate(chunk.len() / 2);
                }
                Err(error) => panic!("{error}"),
            }
        }
        Filler { path }
    }
}

fn succeeds(command: &mut Command) -> bool {
    command.stdout(Stdio::null()).status().is_ok_and(|status| status.success())
}

impl Drop for Disk {
    fn drop(&mut self) {
        // A lazy unmount works even if a server still has a file open.
        let _ = Command::new("umount").arg("-l").arg(self.path()).status();
    }
}

/// File that fills a file system.
pub(crate) struct Filler {
    path: PathBuf,
}

impl Filler {
    /// Deletes the file that fills the file system, which frees its space.
    pub(crate) fn remove(self) {
        fs::remove_file(&self.path).unwrap();
        // A later power failure must not bring the file back.
        fs::File::open(self.path.parent().unwrap()).unwrap().sync_all().unwrap();
    }
}
