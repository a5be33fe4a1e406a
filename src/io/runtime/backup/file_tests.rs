//! Tests the reader with complete, truncated, changed and compressed files, and with other kinds of
//! files.

use super::*;

fn about() -> Metadata {
    let members = vec![Member { name: "n1@h".into(), address: "h:6369".into() }];
    Metadata { cluster_name: "test".into(), devices: 3, members, ..Metadata::default() }
}

/// Returns a small backup file, and the byte offset of each chunk in the file.
fn file() -> (Vec<u8>, Vec<usize>) {
    let (mut writer, mut file) = Writer::begin(&about());
    let mut begins = vec![9];
    let events = [(7, &b"seven"[..]), (8, &b""[..])];
    for chunk in [writer.state(b"one"), writer.state(b"two"), writer.events(events.into_iter())] {
        begins.push(file.len());
        file.extend(chunk);
    }
    begins.push(file.len());
    file.extend(writer.end());
    (file, begins)
}

fn read(bytes: &[u8]) -> Result<Vec<Chunk>, BackupError> {
    let mut reader = Reader::open(bytes)?;
    let mut chunks = Vec::new();
    while let Some(chunk) = reader.next_chunk()? {
        chunks.push(chunk);
    }
    Ok(chunks)
}

#[test]
fn a_file_is_read_as_it_was_written() {
    let (file, _) = file();
    assert_eq!(*Reader::open(&file[..]).unwrap().metadata(), about());
    let events = Chunk::Events(vec![(7, b"seven".to_vec()), (8, Vec::new())]);
    let chunks = [Chunk::State(b"one".to_vec()), Chunk::State(b"two".to_vec()), events];
    assert_eq!(read(&file).unwrap(), chunks);
}

#[test]
fn only_a_file_with_history_needs_the_second_format() {
    assert_eq!(file().0[8], 1);
    let key = Key { time: u32::MAX, subject: Subject(u64::MAX, 4), detail: 1 << 40 };
    let row = Row { key, stamp: Stamp { count: 7, writer: 2 }, value: Some("note".into()) };
    let rows = vec![row.clone(), Row { value: Some(Bytes::new()), ..row }];
    let gaps = HistoryGaps { missing: ["n2@h".into()].into(), incomplete: true };
    let (mut writer, head) = Writer::begin(&Metadata { history: true, ..about() });
    let file = [head, writer.history(4, &rows), writer.history_gaps(&gaps), writer.end()].concat();
    assert_eq!(file[8], 2);
    assert_eq!(read(&file).unwrap(), [Chunk::History(4, rows), Chunk::HistoryGaps(gaps)]);
}

#[test]
fn no_cut_and_no_flipped_bit_passes() {
    let (file, _) = file();
    for length in 1..file.len() {
        let error = read(&file[..length]).unwrap_err();
        assert!(
            matches!(error, BackupError::Truncated { at } if at == length as u64),
            "{length} {error}"
        );
    }
    for bit in 0..file.len() * 8 {
        let mut bent = file.clone();
        bent[bit / 8] ^= 1 << (bit % 8);
        assert!(read(&bent).is_err(), "bit {bit}");
    }
}

#[test]
fn chunks_that_are_moved_doubled_or_left_out_are_refused() {
    let (file, begins) = file();
    let [first, second] = [&file[begins[1]..begins[2]], &file[begins[2]..begins[3]]];
    let (head, tail) = (&file[..begins[1]], &file[begins[3]..]);
    for (what, middle) in [
        ("left out", vec![first]),
        ("moved", vec![second, first]),
        ("doubled", vec![first, first, second]),
    ] {
        let bytes = [head, &middle.concat(), tail].concat();
        assert!(matches!(read(&bytes), Err(BackupError::Damaged { .. })), "{what}");
    }
    let more = [&file[..], b"\n"].concat();
    assert!(read(&more).unwrap_err().to_string().contains("more behind its end"));
    assert!(read(&[&file[..], &file[..]].concat()).is_err(), "two files in one");
}

#[test]
fn what_is_no_backup_is_named() {
    let (file, _) = file();
    let text_mode = String::from_utf8_lossy(&file).replace("\r\n", "\n").into_bytes();
    let mut in_text_mode = file.clone();
    in_text_mode.remove(5);
    for (bytes, word) in [
        (&b""[..], "empty"),
        (b"\x1F\x8B\x08\0\0\0\0\0\0\x03", "gunzip"),
        (b"PK\x03\x04\x14\0\0\0\0", "unzip"),
        (b"redb\x1A\x0A\xA9\x0D\x0A\0", "data folder"),
        (b"dev_eui,name\n", "other bytes"),
        (b"{\"devices\": []}", "JSON"),
        (&in_text_mode, "text mode"),
        (&text_mode, "other bytes"),
    ] {
        let error = read(bytes).unwrap_err().to_string();
        assert!(error.starts_with("this is no backup of Tern") && error.contains(word), "{error}");
    }
    let mut newer = file;
    newer[8] = FORMAT + 1;
    assert!(read(&newer).unwrap_err().to_string().contains("upgrade"));
}

#[test]
fn an_impossible_length_costs_no_memory() {
    let (mut file, begins) = file();
    file[begins[1] + 1..begins[1] + 5].copy_from_slice(&u32::MAX.to_le_bytes());
    assert!(matches!(read(&file), Err(BackupError::Damaged { .. })));
    file[begins[1] + 1..begins[1] + 5].copy_from_slice(&CHUNK_MAX.to_le_bytes());
    assert!(matches!(read(&file), Err(BackupError::Truncated { .. })));
}
