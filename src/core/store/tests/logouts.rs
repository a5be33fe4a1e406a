//! Tests that a logout holds as long as its token, in bounded memory.

use super::*;

const USER: Id = Id([30; 16]);

fn with_user() -> Log {
    let mut log = Log::bootstrapped();
    log.done(Command::PutUser(create(user(USER, "eve"))));
    log
}

fn log_out_256_times(log: &mut Log, ends: WallTime) {
    for number in 0..=u8::MAX {
        log.done(Command::LogOut { user_id: USER, login: Id([number; 16]), ends });
    }
}

fn log_out_again(log: &mut Log) -> Id {
    let login = Id(*b"one logout more!");
    log.done(Command::LogOut { user_id: USER, login, ends: wall(1_000_000) });
    login
}

#[test]
fn a_logout_ends_one_login_and_goes_with_its_user() {
    let mut log = with_user();
    let login = log_out_again(&mut log);
    assert!(log.state.is_logged_out(USER, login));
    assert!(!log.state.is_logged_out(USER, id(1)));
    assert!(!log.state.is_logged_out(ADMIN, login));
    log.done(Command::DeleteUser(USER));
    assert!(log.state.logouts.is_empty());
    let late = Command::LogOut { user_id: USER, login, ends: wall(1_000_000) };
    assert!(matches!(log.refused(late), Refusal::NotFound(_)));
}

#[test]
fn logouts_of_expired_tokens_make_room() {
    let mut log = with_user();
    log_out_256_times(&mut log, WallTime::UNIX_EPOCH);
    let login = log_out_again(&mut log);
    assert!(log.state.is_logged_out(USER, login));
    assert_eq!((log.state.logouts.len(), log.state.user(USER).unwrap().generation), (1, 0));
}

#[test]
fn too_many_logouts_end_all_logins_of_that_user() {
    let mut log = with_user();
    log_out_256_times(&mut log, wall(1_000_000));
    assert_eq!((log.state.logouts.len(), log.state.user(USER).unwrap().generation), (256, 0));
    log_out_again(&mut log);
    assert_eq!((log.state.logouts.len(), log.state.user(USER).unwrap().generation), (0, 1));
    assert_eq!(log.state.user(ADMIN).unwrap().generation, 0);
}
