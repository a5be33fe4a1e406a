//! Lets the worker make only the system calls that computing and answering need.

use std::error::Error;

use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, TargetArch};

/// The two open descriptors, memory, the clock, and the end of the process.
const ALLOWED: [libc::c_long; 19] = [
    libc::SYS_read,
    libc::SYS_write,
    libc::SYS_close,
    libc::SYS_brk,
    libc::SYS_mmap,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_mprotect,
    libc::SYS_madvise,
    libc::SYS_futex,
    libc::SYS_sched_yield,
    libc::SYS_getrandom,
    libc::SYS_clock_gettime,
    libc::SYS_gettimeofday,
    libc::SYS_restart_syscall,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_exit,
    libc::SYS_exit_group,
];

/// Other calls fail from now on. They do not kill, because a C library may try one and go on.
pub(crate) fn apply() -> Result<(), Box<dyn Error>> {
    let rules = ALLOWED.into_iter().map(|call| (call, Vec::new())).collect();
    let denied = SeccompAction::Errno(libc::EPERM.cast_unsigned());
    let machine = TargetArch::try_from(std::env::consts::ARCH)?;
    let filter = SeccompFilter::new(rules, denied, SeccompAction::Allow, machine)?;
    Ok(seccompiler::apply_filter(&BpfProgram::try_from(filter)?)?)
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::PermissionDenied;

    #[test]
    fn a_confined_thread_computes_but_opens_no_file_and_no_socket() {
        let confined = std::thread::spawn(|| {
            super::apply().unwrap();
            let file = std::fs::File::open("/").map(drop);
            let socket = std::os::unix::net::UnixDatagram::unbound().map(drop);
            ([file, socket].map(|opened| opened.map_err(|it| it.kind())), vec![1_u8; 8 << 20].len())
        });
        assert_eq!(confined.join().unwrap(), ([Err(PermissionDenied); 2], 8 << 20));
    }
}
