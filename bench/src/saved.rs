//! [`Saved`]: what the pages are written from.

use std::path::Path;

use anyhow::Result;

use crate::comparison::{self, Cell};
use crate::results::{Results, distinct};
use crate::sections::{SECTIONS, Section};

/// The saved results of all sections.
pub struct Saved {
    pub sections: Vec<(&'static Section, Results)>,
}

impl Saved {
    /// The sections in `first` come first, in that order.
    pub fn load(docs: &Path, first: &[&str]) -> Result<Self> {
        let sections =
            SECTIONS.iter().map(|section| Ok((section, Results::load(docs, section.name)?)));
        let mut sections = sections.collect::<Result<Vec<_>>>()?;
        sections.sort_by_key(|(section, _)| {
            first.iter().position(|name| *name == section.name).unwrap_or(usize::MAX)
        });
        Ok(Self { sections })
    }

    pub fn find(&self, name: &str) -> &(&'static Section, Results) {
        self.sections
            .iter()
            .find(|(section, _)| section.name == name)
            .expect("the name of a section")
    }

    pub fn results(&self, name: &str) -> &Results {
        &self.find(name).1
    }

    pub fn commits(&self) -> Vec<&str> {
        distinct(
            self.sections.iter().filter_map(|(_, results)| Some(results.commit_and_machine()?.0)),
        )
    }

    pub fn cells(&self) -> Vec<Cell<'_>> {
        self.sections
            .iter()
            .flat_map(|(section, results)| comparison::cells(results, section.columns))
            .collect()
    }
}
