//! What the writer of a pipe can learn about its reader.

#![allow(clippy::disallowed_types, reason = "a pipe is no file of the log")]

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;

pub enum PipeReader {
    Present {
        unread_bytes: usize,
    },
    /// Linux keeps the bytes that the reader has left. macOS discards them, so their number is unknown there.
    Gone {
        unread_bytes: Option<usize>,
    },
}

/// # Errors
/// If `pipe` is not the writing end of a pipe.
pub fn reader_of(pipe: &File) -> io::Result<PipeReader> {
    // In this order, because the count is void on macOS if the reader has ended before it.
    let count = unread_bytes(pipe)?;
    if !is_reader_gone(pipe) {
        return Ok(PipeReader::Present { unread_bytes: count });
    }
    Ok(PipeReader::Gone { unread_bytes: cfg!(target_os = "linux").then(|| unread_bytes(pipe)).transpose()? })
}

fn is_reader_gone(pipe: &File) -> bool {
    // macOS reports nothing unless some event is asked for.
    let mut polled = libc::pollfd { fd: pipe.as_raw_fd(), events: libc::POLLOUT, revents: 0 };
    // SAFETY: the pointer is to one valid structure, as the second argument says.
    unsafe { libc::poll(&mut polled, 1, 0) };
    polled.revents & (libc::POLLERR | libc::POLLHUP) != 0
}

#[cfg(target_os = "linux")]
fn unread_bytes(pipe: &File) -> io::Result<usize> {
    let mut unread: libc::c_int = 0;
    // SAFETY: this request writes one `c_int`.
    match unsafe { libc::ioctl(pipe.as_raw_fd(), libc::FIONREAD, &mut unread) } {
        0 => Ok(unread as usize),
        _ => Err(io::Error::last_os_error()),
    }
}

/// The writing end has no buffer of its own, but its size is that of the reader's (`pipe_stat` in XNU).
#[cfg(not(target_os = "linux"))]
fn unread_bytes(pipe: &File) -> io::Result<usize> {
    Ok(pipe.metadata()?.len() as usize)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;
    use std::io::{Read as _, Write as _};

    #[test]
    fn the_writer_sees_what_the_reader_has_left_and_when_it_is_gone() {
        let (mut reader, writer) = io::pipe().unwrap();
        let mut writer = File::from(std::os::fd::OwnedFd::from(writer));
        writer.write_all(b"abc").unwrap();
        reader.read_exact(&mut [0]).unwrap();
        assert!(matches!(reader_of(&writer).unwrap(), PipeReader::Present { unread_bytes: 2 }));
        drop(reader);
        assert!(matches!(reader_of(&writer).unwrap(), PipeReader::Gone { unread_bytes: Some(2) | None }));
    }
}
