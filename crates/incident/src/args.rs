//! The arguments of `milena incident`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, FromArgMatches as _};

/// request.timeout.ms of Kafka 0.8. The simulation is compared with it.
pub(crate) const REAL_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// topic.metadata.refresh.interval.ms of Kafka 0.8.
const REAL_INTERVAL: Duration = Duration::from_mins(10);

const EXAMPLES: &str = concat!(
    "Examples:\n",
    "  milena incident                                      \
     on three embedded brokers, takes less than a minute\n",
    "  milena incident --request-timeout 1s --interval 1s --duration 10s     ten times as fast\n",
    "  milena incident --interval never                     \
     the usual workaround: the old producer never refreshes its metadata\n",
    "  milena incident -b LIST --fault 'milena cluster black-hole 3' \
     --heal 'milena cluster heal'\n",
    "                                                     \
     on the cluster LIST of `milena broker --brokers 3`\n",
    "  milena incident -b kafka1:9092,kafka2:9092,kafka3:9092 \
     --fault 'virsh suspend kafka3' --heal 'virsh resume kafka3'",
);

/// Replay an incident: the host of a broker dies while two producers are sending
///
/// The producer of Kafka 0.8 and Milena's producer send to all partitions of a topic at the same
/// steady rate. Then the host of one broker dies: it does not respond at all, not even with a TCP
/// reset. After the session timeout the cluster elects new leaders, and all seems well. But the old
/// producer refreshes its metadata whenever topic.metadata.refresh.interval.ms has passed, and does
/// so in the thread that sends. If it asks the dead host first, because the order of
/// metadata.broker.list is random, all records wait for request.timeout.ms.
///
/// The command prints events as they happen. Once a second it prints the longest wait of the
/// records that were acknowledged in that second or are still waiting (…). At the end it prints a
/// table and a summary, and writes a plot of the waits (--svg). A wait starts when the record was
/// due, so it includes the time behind a blocked send.
///
/// Without -b the command uses three embedded brokers. With -b, --fault is the command that makes a
/// broker's host fail. The topic is created and deleted again.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct IncidentArgs {
    /// With -b: the shell command that makes the host of one broker fail
    #[arg(long, value_name = "COMMAND")]
    pub fault: Option<String>,
    /// With -b: the shell command that repairs the host.
    ///
    /// It runs at the end, even after Ctrl-C
    #[arg(long, value_name = "COMMAND", requires = "fault")]
    pub(crate) heal: Option<String>,
    /// When the host dies [default: after a tenth of the duration]
    #[arg(long, value_name = "TIME", value_parser = time)]
    fault_at: Option<Duration>,
    /// How long both producers send, such as 50s, 1500ms or 10m
    #[arg(help = "How long both producers send", long_help)]
    #[arg(long, value_name = "TIME", default_value = "50s", value_parser = time)]
    pub duration: Duration,
    /// The old producer's topic.metadata.refresh.interval.ms (Kafka: 10m), or `never`
    #[arg(help = "The old producer's refresh interval, or `never`", long_help)]
    #[arg(long, value_name = "TIME", default_value = "4s", value_parser = interval)]
    pub(crate) interval: Interval,
    /// The old producer's request.timeout.ms (Kafka: 10s). A different value also changes the
    /// session timeout of the embedded cluster (6s) and Milena's request.timeout.ms (30s) in
    /// proportion
    #[arg(help = "The old producer's request.timeout.ms", long_help)]
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = time)]
    pub(crate) request_timeout: Duration,
    /// The records per second of each producer
    #[arg(
        long,
        value_name = "N",
        default_value_t = 100,
        value_parser = clap::value_parser!(u32).range(1..=10_000)
    )]
    pub(crate) rate: u32,
    /// The random seed for the order in which the old producer asks the brokers. With the defaults,
    /// some refreshes ask the dead host first and some do not. In the real incident it was one in
    /// three
    #[arg(help = "The seed for the order in which brokers are asked", long_help)]
    #[arg(long, value_name = "N", default_value_t = 14)]
    pub(crate) seed: u64,
    /// The topic.
    ///
    /// An existing topic is used unchanged
    #[arg(short, long, default_value = "milena-incident")]
    pub(crate) topic: String,
    /// The file for the plot
    #[arg(long, value_name = "FILE", default_value = "./incident.svg")]
    pub svg: PathBuf,
}

/// The interval between refreshes. `None` for never.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interval(pub(super) Option<Duration>);

impl IncidentArgs {
    /// The defaults, with all times divided by `speed`.
    pub fn at_speed(speed: u32) -> anyhow::Result<Self> {
        let matches = Self::augment_args(clap::Command::new("incident"))
            .try_get_matches_from(["incident"])?;
        let mut args = Self::from_arg_matches(&matches)?;

        args.duration /= speed;
        args.request_timeout /= speed;
        args.interval.0 = args.interval.0.map(|interval| interval / speed);
        Ok(args)
    }

    /// When the host dies.
    pub fn fault_at(&self) -> Duration {
        self.fault_at.unwrap_or(self.duration / 10)
    }

    /// Converts a duration of the real incident to the scale of this run.
    pub(crate) fn scaled(&self, real: Duration) -> Duration {
        real.mul_f64(self.request_timeout.div_duration_f64(REAL_REQUEST_TIMEOUT))
    }

    /// The settings that differ from the real incident, if any.
    pub(crate) fn scale(&self) -> Option<String> {
        let mut parts = Vec::new();
        match self.interval.0 {
            None => parts.push(
                "topic.metadata.refresh.interval.ms is negative instead of 10 min".to_owned(),
            ),
            Some(interval) if interval != REAL_INTERVAL => {
                parts.push(format!(
                    "topic.metadata.refresh.interval.ms is {interval:?} instead of 10 min"
                ));
            }
            Some(_) => {}
        }

        if self.request_timeout != REAL_REQUEST_TIMEOUT {
            let factor = REAL_REQUEST_TIMEOUT.div_duration_f64(self.request_timeout);
            parts.push(format!(
                "request.timeout.ms is {:?} instead of 10 s (read each second as {factor})",
                self.request_timeout
            ));
        }

        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

fn time(text: &str) -> Result<Duration, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let seconds_per_unit = match unit.trim() {
        "ms" => 0.001,
        "s" => 1.0,
        "m" => 60.0,
        // The range below rejects the result.
        _ => 0.0,
    };

    match number.parse::<f64>().map(|number| number * seconds_per_unit) {
        Ok(seconds) if (0.001..=86_400.0).contains(&seconds) => {
            Ok(Duration::from_secs_f64(seconds))
        }
        _ => Err("expected a time such as 500ms, 10s or 2m".to_owned()),
    }
}

fn interval(text: &str) -> Result<Interval, String> {
    match text {
        "never" => Ok(Interval(None)),
        _ => time(text)
            .map(|time| Interval(Some(time)))
            .map_err(|error| format!("{error}, or never")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &[&str]) -> Result<IncidentArgs, clap::Error> {
        let command =
            IncidentArgs::augment_args(clap::Command::new("incident").no_binary_name(true));
        IncidentArgs::from_arg_matches(&command.try_get_matches_from(line)?)
    }

    #[test]
    fn incident_takes_less_than_a_minute_by_default() {
        let args = parse(&[]).unwrap();
        assert_eq!(args.request_timeout, REAL_REQUEST_TIMEOUT);
        assert_eq!(args.scaled(Duration::from_secs(9)), Duration::from_secs(9));
        assert_eq!(args.fault_at(), Duration::from_secs(5));
        assert!(args.duration < Duration::from_secs(55));
        let scale = args.scale().unwrap();
        assert_eq!(scale, "topic.metadata.refresh.interval.ms is 4s instead of 10 min");
        assert_eq!(parse(&["--interval", "10m"]).unwrap().scale(), None);
    }

    #[test]
    fn shorter_request_timeout_scales_the_other_times() {
        let args = parse(&["--request-timeout", "500ms", "--interval", "never"]).unwrap();
        assert_eq!(args.scaled(Duration::from_secs(9)), Duration::from_millis(450));
        let scale = args.scale().unwrap();
        assert!(scale.contains("negative") && scale.contains("500ms instead of 10 s"), "{scale}");
        assert!(scale.ends_with("(read each second as 20)"), "{scale}");
    }

    #[test]
    fn times() {
        assert_eq!(time("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(time("1.5 s"), Ok(Duration::from_millis(1500)));
        assert_eq!(time("2m"), Ok(Duration::from_secs(120)));
        for bad in ["", "5", "s", "-1s", "1h", "0s", "1e9s", "2000000s", "inf"] {
            assert!(time(bad).is_err(), "{bad}");
        }
        assert_eq!(interval("never"), Ok(Interval(None)));
        assert!(interval("-1").is_err());
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for bad in [&["--rate", "0"][..], &["--heal", "x"], &["--duration", "5"]] {
            assert!(parse(bad).is_err(), "{bad:?}");
        }
    }
}
