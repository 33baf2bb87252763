//! Topics and their partitions.

mod lookup;
mod routes;

pub(crate) use lookup::{count_partitions, find_topic};
pub(crate) use routes::{
    add_partitions, create, delete, empty, get, list, partition_rows, partitions,
};
