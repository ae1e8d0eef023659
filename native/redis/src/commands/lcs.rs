//! `LCS`: the longest common subsequence of two strings. The table of `strings` declares it.

use bytes::Bytes;

use crate::database::Database;
use crate::error::Error;
use crate::limits::LCS_CELLS_MAX;
use crate::number::integer;
use crate::reply::Reply;

/// The work of comparing one pair of bytes.
const CELL_WORK: usize = 4;

/// A part of the subsequence that is contiguous in both strings.
struct Run {
    starts: [usize; 2],
    length: usize,
}

pub(super) fn lcs(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    for key in &args[1..3] {
        if db.type_of(key)?.is_some_and(|name| name != "string") {
            return Err(Error::fixed("ERR The specified keys must contain string values"));
        }
    }
    let (mut wants_indexes, mut wants_length, mut with_lengths, mut length_min) = (false, false, false, 0);
    let mut options = args[3..].iter();
    while let Some(option) = options.next() {
        match &option.to_ascii_lowercase()[..] {
            b"idx" => wants_indexes = true,
            b"len" => wants_length = true,
            b"withmatchlen" => with_lengths = true,
            b"minmatchlen" => length_min = integer(options.next().ok_or(Error::SYNTAX)?)?.try_into().unwrap_or(0),
            _ => return Err(Error::SYNTAX),
        }
    }
    if wants_indexes && wants_length {
        return Err(Error::fixed("ERR If you want both the length and indexes, please just use IDX."));
    }
    let (first, second) = (db.string_or_empty(&args[1])?, db.string_or_empty(&args[2])?);
    let cells = first.len().saturating_mul(second.len());
    if cells > LCS_CELLS_MAX {
        return Err(db.budget.reject(Error::new(format_args!(
            "String too long for LCS: the product of the lengths exceeds {LCS_CELLS_MAX}"
        ))));
    }
    db.charge((cells + first.len() + second.len()) * CELL_WORK)?;
    let runs = common_runs(&first, &second);
    let length = Reply::count(runs.iter().map(|run| run.length).sum());
    Ok(if wants_indexes {
        let matches = runs.iter().filter(|run| run.length >= length_min).map(|run| run.reply(with_lengths)).collect();
        Reply::Map(vec![(Reply::text("matches"), Reply::Array(matches)), (Reply::text("len"), length)])
    } else if wants_length {
        length
    } else {
        Reply::Bulk(runs.iter().rev().flat_map(|run| &first[run.starts[0]..][..run.length]).copied().collect())
    })
}

impl Run {
    fn reply(&self, with_length: bool) -> Reply {
        let range = |start| Reply::Array(vec![Reply::count(start), Reply::count(start + self.length - 1)]);
        Reply::Array(self.starts.map(range).into_iter().chain(with_length.then(|| Reply::count(self.length))).collect())
    }
}

/// Returns a longest common subsequence, from its end to its start. On a tie it skips a byte of `second`, as Redis does.
fn common_runs(first: &[u8], second: &[u8]) -> Vec<Run> {
    // For each pair of prefixes: is it better to drop the last byte of the first than that of the second?
    let mut drops_first = Vec::with_capacity(first.len() * second.len());
    let mut lengths = vec![0_u32; second.len()];
    for byte in first {
        let (mut diagonal, mut left) = (0, 0);
        for (other, above) in second.iter().zip(&mut lengths) {
            drops_first.push(*above > left);
            left = if byte == other { diagonal + 1 } else { left.max(*above) };
            diagonal = std::mem::replace(above, left);
        }
    }
    let (mut runs, mut ends) = (Vec::<Run>::new(), [first.len(), second.len()]);
    while let [Some(row), Some(column)] = ends.map(|end| end.checked_sub(1)) {
        if first[row] == second[column] {
            let length = runs.pop_if(|run| run.starts == ends).map_or(0, |run| run.length) + 1;
            ends = [row, column];
            runs.push(Run { starts: ends, length });
        } else if drops_first[row * second.len() + column] {
            ends[0] = row;
        } else {
            ends[1] = column;
        }
    }
    runs
}

#[cfg(test)]
mod tests {
    use crate::transcript::check;

    #[test]
    fn the_subsequence_is_returned_as_text_length_or_ranges() {
        check(&[
            ("MSET a quorum b forums x ab y ba", "+OK"),
            ("LCS a b", "$4 orum"),
            ("LCS x y", "$1 b"),
            ("LCS a absent LEN", ":0"),
            ("SET b qxrum", "+OK"),
            ("LCS a b IDX", "*4 $7 matches *2 *2 *2 :3 :5 *2 :2 :4 *2 *2 :0 :0 *2 :0 :0 $3 len :4"),
            ("LCS a b IDX MINMATCHLEN 2 WITHMATCHLEN", "*4 $7 matches *1 *3 *2 :3 :5 *2 :2 :4 :3 $3 len :4"),
            ("SETRANGE a 4096 x", ":4097"),
            ("LCS a a", "-ERR String too long for LCS"),
        ]);
    }
}
