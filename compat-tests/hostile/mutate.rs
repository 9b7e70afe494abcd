//! Random corruption of valid request frames.

use seed::Dice;

/// Returns the frame with one to four mutations. Nine times out of ten, the length prefix is updated to match, so that
/// the broker goes on to decode the request.
pub fn mutated(frame: &[u8], rng: &mut Dice) -> Vec<u8> {
    let mut frame = frame.to_vec();
    for _ in 0..=rng.below(4) {
        // Leave the first 8 bytes intact: the length prefix, the API key and the API version.
        let at = 8 + rng.index(frame.len().saturating_sub(8));
        match rng.below(8) {
            0 | 1 => put(&mut frame, at, &[rng.next_u64().to_le_bytes()[0]]),
            2 => put(&mut frame, at, &[-1, i32::MIN, i32::MAX, 1 << 24, 0x00ff_ffff][rng.index(5)].to_be_bytes()),
            3 => put(&mut frame, at, &[-1, -2, i16::MIN, i16::MAX][rng.index(4)].to_be_bytes()),
            4 => put(&mut frame, at, &[0xff, 0xff, 0xff, 0xff, [0x07, 0x0f, 0xff][rng.index(3)]]),
            5 => frame.truncate(at),
            6 => {
                let extra_len = rng.index(64);
                frame.extend(rng.bytes(extra_len));
            }
            _ => {
                let copy: Vec<u8> = frame.get(at..).unwrap_or_default().iter().copied().take(rng.index(32)).collect();
                let at = at.min(frame.len());
                frame.splice(at..at, copy);
            }
        }
    }
    if rng.below(10) > 0 {
        let length = i32::try_from(frame.len().saturating_sub(4)).unwrap_or_default();
        put(&mut frame, 0, &length.to_be_bytes());
    }
    frame
}

fn put(frame: &mut [u8], at: usize, bytes: &[u8]) {
    for (to, from) in frame.iter_mut().skip(at).zip(bytes) {
        *to = *from;
    }
}
