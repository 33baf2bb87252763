use std::cell::Cell;
use std::thread::LocalKey;

/// For contexts without a level: those of decompressors, and of codecs without levels.
pub(super) const NO_LEVEL: i32 = 0;

/// The tables and buffers of a codec, and their level. Each thread keeps them for its next batch,
/// for as long as the thread lives. They are boxed because they are moved while they are used.
pub(super) type CachedContext<T> = Cell<Option<LeveledContext<T>>>;

pub(super) struct LeveledContext<T> {
    level: i32,
    context: Box<T>,
}

/// Runs `work` with the context of this thread if it has this level, otherwise with a `new`
/// context. Keeps the context for the next call.
pub(super) fn with_kept<T, R>(
    kept: &'static LocalKey<CachedContext<T>>,
    level: i32,
    new: impl FnOnce() -> T,
    work: impl FnOnce(&mut T) -> R,
) -> R {
    let same_level = kept.take().filter(|cached| cached.level == level);
    let mut context = match same_level {
        Some(cached) => cached.context,
        None => Box::new(new()),
    };

    let result = work(&mut context);
    kept.set(Some(LeveledContext { level, context }));
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    thread_local! {
        static USES: CachedContext<u32> = const { Cell::new(None) };
    }

    #[test]
    fn context_is_reused_only_for_the_same_level() {
        let use_count = |level| {
            let count = |uses: &mut u32| {
                *uses += 1;
                *uses
            };
            with_kept(&USES, level, || 0, count)
        };
        assert_eq!([3, 3, 4, 3].map(use_count), [1, 2, 1, 1]);
    }
}
