//! `milena check`: gives the crate `milena-check` its options, its input and the terminal.

use milena_check::{
    Check, CheckEnd, CheckUsageError, CheckVerdict, ClusterSettings, Printer, ServiceOptions,
};

use crate::args::CheckCommand;
use crate::args::check_file::read_services;
use crate::feed_file::FeedLines;
use crate::output::{print, printable, printable_line};
use crate::settings::Property;
use crate::signals::Stop;
use crate::{Outcome, in_one_line, say, usage_error};

#[derive(Debug)]
struct Terminal;

impl Printer for Terminal {
    /// Escapes control characters, because the text can quote the records and the output of the
    /// program under test.
    fn print(&self, text: &str) -> anyhow::Result<()> {
        print(&printable(text)).map(drop)
    }

    fn say(&self, text: &str) {
        say(text);
    }

    fn escape_name(&self, name: &str) -> String {
        printable_line(name)
    }

    fn describe(&self, error: &anyhow::Error) -> String {
        in_one_line(error)
    }
}

pub(crate) async fn run(line: CheckCommand) -> anyhow::Result<Outcome> {
    let is_service_named = line.service.is_some();
    let services = read_services(line).map_err(|error| usage_error(in_one_line(&error)))?;
    let services = services.into_iter().map(service_options).collect();

    let checking = async {
        let check = Check::prepare(services, is_service_named, &FeedLines, &Terminal).await?;
        let stop = Stop::listen()?;
        check.run(async || stop.first_signal().await).await
    };
    match checking.await {
        Ok(CheckEnd::Finished(CheckVerdict::Passed)) => Ok(Outcome::Done),
        Ok(CheckEnd::Finished(CheckVerdict::Undecided)) => Ok(Outcome::NotTested),
        Ok(CheckEnd::Finished(CheckVerdict::Failed)) => Ok(Outcome::Failed),
        Ok(CheckEnd::Interrupted) => Ok(Outcome::Interrupted),
        Err(error) if error.is::<CheckUsageError>() => Err(usage_error(in_one_line(&error))),
        Err(error) => Err(error),
    }
}

fn service_options(command: CheckCommand) -> ServiceOptions {
    let pairs = |settings: &[Property]| {
        settings.iter().map(|setting| (setting.key.clone(), setting.value.clone())).collect()
    };
    let settings = ClusterSettings {
        brokers: pairs(&command.properties),
        topics: pairs(&command.topic_configs),
    };

    let mut given = Vec::new();
    for option in command.given {
        given.push((option.name, option.value.unwrap_or_default().to_string_lossy().into_owned()));
    }

    ServiceOptions {
        name: command.service,
        args: command.args,
        comparison: command.comparison,
        settings,
        given,
    }
}
